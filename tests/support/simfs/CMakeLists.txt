# A simulated disk that can lose unsynced data, for the tests of wal/ and kv/, the crash enumeration
# and the simulation of whole nodes. It is a separate library, so that its users do not depend on
# raft's test support. Product programs must not link it.
keel_library(simfs DEPS base MUTANTS EXCLUDE simulated_file_system_test.cc)
