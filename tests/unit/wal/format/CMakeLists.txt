# Checks that docs/design/wal_format.md is complete: a Python reader that was written from this document
# alone must find the same data in sample logs as Keel does.
keel_program(wal-sample SOURCES sample_main.cc DEPS wal base_fs wal_support)
