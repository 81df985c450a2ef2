# Tests of backup files and of data directories that are restored from them.
keel_test(backup_test DEPS keeld_parts etcd_restore restore backup backup_s3 node node_support kv_support simfs base_fs)
add_subdirectory(archiver)
