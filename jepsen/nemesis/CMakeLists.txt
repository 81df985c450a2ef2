# This library contains the faults, their schedule and the nemesis, which runs the schedule.
keel_optimise_little()
keel_library(jepsen_nemesis DEPS jepsen_workload jepsen_cluster jepsen_history api base)
