# These tests compare the checkers with recorded histories, with a simple checker that tries every
# order, and with each other.
keel_library(jepsen_support DEPS jepsen_checker SOURCES generate.cc naive.cc)

keel_test(jepsen_checker_test SOURCES edn_test.cc cross_test.cc agreement_test.cc DEPS jepsen_support)
keel_test(jepsen_report_test SOURCES report_test.cc DEPS jepsen_report)

# This test runs keel-check as a user would and checks verdicts, exit codes, limits and speed. The
# variable KEEL_HISTORIES can name a folder with more histories.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(seconds_max 10)
if(KEEL_SANITIZE)
  set(seconds_max 60)
endif()
keel_check(jepsen_program_test LABELS unit
           COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/program_test.py
                   $<TARGET_FILE:keel-check> ${seconds_max})
add_subdirectory(chaos)
