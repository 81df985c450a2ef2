keel_test(node_test DEPS node node_support raft_support)
