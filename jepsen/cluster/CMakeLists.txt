# This library starts clusters of real server processes and connects them through a network that can
# fail.
keel_library(jepsen_cluster DEPS base base_process net)
