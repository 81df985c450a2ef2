# Tests of the parts of keel-jepsen.
keel_test(jepsen_parts_test DEPS jepsen_nemesis
          SOURCES schedule_test.cc majority_test.cc adaptive_timeout_test.cc ports_test.cc namespace_network_test.cc packets_test.cc
                  shims_test.cc network_test.cc judges_test.cc padding_test.cc)
# These test programs start themselves as the servers of a fake cluster.
keel_test(jepsen_cluster_test SOURCES cluster_test.cc DEPS jepsen_cluster OWN_MAIN)
keel_test(jepsen_nemesis_test SOURCES nemesis_test.cc DEPS jepsen_nemesis OWN_MAIN)
