# These tests compare the checkers with recorded histories, with a simple checker that tries every
# order, and with each other.
keel_library(jepsen_support DEPS jepsen_checker SOURCES checker/generate.cc checker/naive.cc)
keel_test(jepsen_checker_test DEPS jepsen_support
          SOURCES history/edn_test.cc checker/cross_test.cc checker/agreement_test.cc)
keel_test(jepsen_report_test SOURCES report/report_test.cc DEPS jepsen_report)

# Tests of the parts of keel-jepsen.
keel_test(jepsen_parts_test DEPS jepsen_nemesis
          SOURCES nemesis/schedule_test.cc nemesis/rounds_test.cc nemesis/majority_test.cc
                  cluster/adaptive_timeout_test.cc cluster/ports_test.cc
                  network/namespace_network_test.cc network/packets_test.cc cluster/shims_test.cc network/network_test.cc
                  checker/workloads/judges_test.cc workload/padding_test.cc workload/client_test.cc)
# These test programs start themselves as the servers of a fake cluster.
keel_test(jepsen_cluster_test SOURCES cluster/cluster_test.cc DEPS jepsen_cluster OWN_MAIN)
keel_test(jepsen_nemesis_test SOURCES nemesis/nemesis_test.cc DEPS jepsen_nemesis OWN_MAIN)
