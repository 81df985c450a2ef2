# The consensus core. It does no I/O and depends only on base/.
keel_library(raft DEPS base MUTANTS)
