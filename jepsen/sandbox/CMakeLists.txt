# keel-sandbox runs a cluster for the user's own program, and breaks it on command.
add_compile_options(${KEEL_TOOL_OPTIONS})
keel_library(jepsen_sandbox DEPS jepsen_cluster base base_process net EXCLUDE main.cc)
keel_program(keel-sandbox SOURCES main.cc DEPS jepsen_sandbox tool_flags)
