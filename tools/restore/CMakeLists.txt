# Restores etcd's files.
keel_library(etcd_restore DEPS restore etcd_files api_translate EXCLUDE stopped_member.cc)
# Reads the data directory of a member that does not run.
keel_library(stopped_member DEPS node encryption backup base_fs SOURCES stopped_member.cc)
