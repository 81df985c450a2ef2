# keel-sim-node simulates clusters of whole nodes: the real server/node, raft, wal and kv, under a
# simulated clock, network, disk and scheduler. It shares its main program with keel-sim.
file(GLOB nodesim_sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
list(FILTER nodesim_sources EXCLUDE REGEX "(_test|simulator|known_mutants)\\.cc$")
keel_library(nodesim DEPS base raft node archiver backup restore node_support kv_support sim MUTANTS
             SOURCES ${nodesim_sources})
add_subdirectory(small_disks)
keel_program(keel-sim-node SOURCES ../raft/main.cc simulator.cc
             DEPS small_disks nodesim node_support node sim raft base)
keel_program(keel-node-mutants SOURCES ../raft/mutants_main.cc ../raft/mutant_hunt.cc known_mutants.cc
             simulator.cc
             DEPS nodesim node_support node sim raft_scenarios raft base MUTANTS)
# With the C library's allocator, a quarter of a simulation's time goes to allocations.
keel_link_allocator(keel-sim-node)
keel_link_allocator(keel-node-mutants)

keel_test(nodesim_test DEPS nodesim node_support node sim raft base)

# The stage `mutants` runs more seeds, until every fault has met every phase.
keel_check(sim_nodes COMMAND keel-sim-node --seeds 4 LABELS sim)
keel_check(sim_small_disks COMMAND keel-sim-node --small-disks --seeds 3 LABELS sim)
