# keel-sim runs whole clusters under a simulated clock, network and disk. keel-mutants checks that
# its seeds find known bugs.
file(GLOB sim_sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
list(FILTER sim_sources EXCLUDE REGEX "(_test|main|simulator|mutant_hunt|known_mutants)\\.cc$")
keel_library(sim DEPS base raft raft_support MUTANTS SOURCES ${sim_sources})
keel_program(keel-sim SOURCES main.cc simulator.cc DEPS sim raft base)
keel_program(keel-mutants SOURCES mutants_main.cc mutant_hunt.cc known_mutants.cc simulator.cc
             DEPS sim raft_scenarios raft base MUTANTS)

keel_test(sim_test DEPS sim raft_support raft base)

keel_check(sim_quick COMMAND keel-sim --seeds 40 LABELS sim)
keel_check(sim_cover COMMAND keel-sim --seeds 200 --cover LABELS cover)
