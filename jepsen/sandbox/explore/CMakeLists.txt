# `keel-sandbox explore` tries each fault at each call of a program (docs/design/explore.md).
keel_optimise_little()
keel_library(jepsen_explore DEPS jepsen_cluster base base_process net net_services api)
