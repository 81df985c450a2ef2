# These tests compare the checkers with recorded histories, with a simple checker that tries every
# order, and with each other.
keel_library(jepsen_support DEPS jepsen_checker SOURCES generate.cc naive.cc)

keel_test(jepsen_checker_test SOURCES edn_test.cc cross_test.cc agreement_test.cc DEPS jepsen_support)
keel_test(jepsen_report_test SOURCES report_test.cc DEPS jepsen_report)

add_subdirectory(chaos)
