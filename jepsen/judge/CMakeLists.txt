# This library judges the histories of the workloads that no model of keel-check describes.
keel_library(jepsen_judge DEPS jepsen_checker jepsen_history base)
