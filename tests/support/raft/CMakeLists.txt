# The driver that runs a Raft core in all tests, and a cluster of such drivers that a test controls
# step by step. The checks of the rules of Raft are here too.
keel_library(raft_support DEPS raft MUTANTS)
