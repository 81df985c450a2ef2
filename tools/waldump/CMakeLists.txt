# waldump prints and checks a member's log. Its code is a library, so that tests can use it.
keel_library(waldump_lib DEPS wal encryption base_fs tool_flags EXCLUDE main.cc)
keel_program(waldump SOURCES main.cc DEPS waldump_lib)
