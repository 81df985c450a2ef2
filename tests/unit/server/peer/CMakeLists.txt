keel_test(peer_test DEPS peer)
