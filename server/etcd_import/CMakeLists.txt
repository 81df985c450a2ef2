# Makes a data directory or a standby's first copy from etcd's files.
keel_library(etcd_restore DEPS restore etcd_files api_translate document MUTANTS)
