# node_support simulates whole nodes. The tests of server/node and keel-sim-node share it.
keel_library(node_support DEPS node peer kv_support simfs MUTANTS)
