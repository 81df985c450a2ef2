# The keel-jepsen program runs a whole test: it starts the cluster, injects faults and prints the
# verdict.
keel_optimise_little()
keel_library(jepsen_chaos DEPS jepsen_nemesis jepsen_workload jepsen_cluster jepsen_report
             jepsen_checker jepsen_history base net tool_flags EXCLUDE main.cc)
keel_program(keel-jepsen SOURCES main.cc DEPS jepsen_chaos)
if(TARGET keel-chaos)
  add_dependencies(keel-jepsen keel-chaos)
endif()
