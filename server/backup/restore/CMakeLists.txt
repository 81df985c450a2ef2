# Layer 4: builds states and data directories from snapshots and archives.
keel_library(restore DEPS base raft wal kv backup encryption node MUTANTS)
