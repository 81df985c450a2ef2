keel_test(tools_test
  SOURCES flags_test.cc waldump_test.cc keelctl/printer_test.cc keelctl/text_test.cc keelctl/command_test.cc
          keelctl/config_test.cc
          keelctl/diagnosis_test.cc keelctl/export_lines_test.cc keelctl/snapshot_saver_test.cc
  DEPS keelctl_commands waldump_lib kv_support wal_support simfs)
