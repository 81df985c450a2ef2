# Creates data directories from snapshots and archives.
set(etcd_sources etcd_request.cc etcd_restore.cc store_image.cc)
keel_library(restore DEPS base raft wal kv backup node EXCLUDE ${etcd_sources} stopped_member.cc MUTANTS)
keel_library(etcd_restore DEPS restore etcd_files api_translate SOURCES ${etcd_sources})
# Reads the data directory of a member that does not run.
keel_library(stopped_member DEPS node encryption backup base_fs SOURCES stopped_member.cc)
