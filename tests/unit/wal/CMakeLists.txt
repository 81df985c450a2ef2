keel_without_exceptions()

# A simple model of the log, which the tests here, the crash enumeration and the fuzzers share.
keel_library(wal_support DEPS wal simfs SOURCES log_contents.cc MUTANTS)

keel_test(wal_test DEPS wal encryption simfs wal_support)
add_subdirectory(format)
