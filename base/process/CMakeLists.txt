# Child processes with their ports and their temporary directory, for tools that start servers.
keel_library(base_process DEPS base)
