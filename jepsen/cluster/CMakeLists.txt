# This library starts clusters of real server processes on the network of jepsen/network.
add_compile_options(${KEEL_TOOL_OPTIONS})
keel_library(jepsen_cluster DEPS jepsen_network base base_process net)
