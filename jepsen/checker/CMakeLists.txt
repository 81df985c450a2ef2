# The checkers for histories: a library for keel-jepsen and the tests, and the program keel-check.
keel_library(jepsen_checker DEPS jepsen_history base EXCLUDE main.cc arguments.cc)
keel_program(keel-check SOURCES main.cc arguments.cc DEPS jepsen_checker jepsen_report tool_flags)
