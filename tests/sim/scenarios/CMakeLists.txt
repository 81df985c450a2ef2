# A library that runs one scenario, a program that runs all of them, and a program that checks that
# scenarios detect known bugs.
keel_library(raft_scenarios DEPS raft_support EXCLUDE main.cc mutants_main.cc script_test.cc MUTANTS)
keel_program(keel-scenarios SOURCES main.cc DEPS raft_scenarios)
keel_program(keel-scenarios-mutants SOURCES mutants_main.cc DEPS raft_scenarios MUTANTS)
keel_test(scenarios_script_test SOURCES script_test.cc DEPS raft_scenarios)
keel_check(scenarios COMMAND keel-scenarios LABELS sim)
