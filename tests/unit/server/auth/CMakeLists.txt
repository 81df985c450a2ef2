keel_test(auth_test DEPS auth)
