# keel-search visits all states of small clusters of real Raft cores. keel-search-mutants checks that
# it finds known bugs.
keel_library(raft_search DEPS raft_scenarios EXCLUDE main.cc mutants_main.cc MUTANTS)
keel_program(keel-search SOURCES main.cc DEPS raft_search)
keel_program(keel-search-mutants SOURCES mutants_main.cc DEPS raft_search MUTANTS)
keel_check(search_quick COMMAND keel-search --quick LABELS sim)
keel_check(search_generated COMMAND keel-search --generated LABELS cover)
