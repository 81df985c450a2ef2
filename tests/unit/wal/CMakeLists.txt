# A simple model of the log, which the tests here, the crash enumeration and the fuzzers share.
keel_library(wal_support DEPS wal simfs SOURCES log_contents.cc MUTANTS)

file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(wal_test SOURCES ${sources} DEPS wal simfs wal_support)
add_subdirectory(format)
