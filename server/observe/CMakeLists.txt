# Layer 2: the statement with which the layers above write to the log.
find_library(KEEL_GLOG glog REQUIRED)
keel_library(observe DEPS base LINKS ${KEEL_GLOG} MUTANTS)
