# Builds states and data directories from snapshots and archives, and reads those of stopped members.
keel_library(restore DEPS base base_fs raft wal kv backup encryption node releases MUTANTS)
