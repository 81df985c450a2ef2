# This library connects processes through a network that can fail.
add_compile_options(${KEEL_TOOL_OPTIONS})
keel_library(jepsen_network DEPS base base_process net)
