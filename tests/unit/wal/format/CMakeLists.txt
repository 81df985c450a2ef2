# Checks that docs/design/wal_format.md is complete: a Python reader that was written from this document
# alone must find the same data in sample logs as Keel does.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
keel_program(wal-sample SOURCES sample_main.cc DEPS wal base_fs wal_support)
keel_check(wal_format_test LABELS unit
           COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/format_test.py
                   $<TARGET_FILE:wal-sample> ${PROJECT_SOURCE_DIR}/docs/design/wal_format.md)
