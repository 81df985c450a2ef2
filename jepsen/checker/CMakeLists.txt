# The checkers for histories: a library for keel-jepsen, keel-check and the tests.
keel_library(jepsen_checker DEPS jepsen_history base)
