# The log of the process, and the statement with which the folders above write to it.
find_library(KEEL_GLOG glog REQUIRED)
keel_library(server_log DEPS base net node LINKS ${KEEL_GLOG} MUTANTS)
