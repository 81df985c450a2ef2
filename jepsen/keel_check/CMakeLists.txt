keel_program(keel-check SOURCES main.cc arguments.cc DEPS jepsen_checker jepsen_report tool_flags)
