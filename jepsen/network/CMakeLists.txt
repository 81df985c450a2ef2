# This library connects processes through a network that can fail.
keel_library(jepsen_network DEPS base base_process net)
