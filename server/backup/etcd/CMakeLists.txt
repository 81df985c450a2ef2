# etcd's snapshots and logs. Unlike Keel's own files, they need Protobuf.
keel_library(etcd_files DEPS base kv backup api MUTANTS)
