# This library contains the workloads: the operations that clients run.
keel_optimise_little()
keel_library(jepsen_workload DEPS jepsen_cluster jepsen_checker jepsen_history
             keel_client net api base)
