# Child processes, with ports and a temporary directory for those that are servers.
keel_library(base_process DEPS base MUTANTS)
