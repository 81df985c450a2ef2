# The seeds of keel-sim-node whose members have small disks, and keeld's Quota.
keel_library(small_disks DEPS nodesim node_support keeld_parts node sim raft base)
