# The consensus core. It does no I/O and depends only on base/.
keel_without_exceptions()
keel_library(raft DEPS base MUTANTS)
