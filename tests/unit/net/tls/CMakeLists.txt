keel_test(net_tls_test DEPS net_support net)
# A thousand rotations of certificates under load.
keel_check(net_tls_rotations LABELS slow
           COMMAND net_tls_test --gtest_filter=*Rotations* --gtest_repeat=10)
