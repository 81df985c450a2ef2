keel_test(tools_test DEPS keelctl_commands waldump_lib kv_support wal_support simfs)
