# The command line of waldump, keel-check and keel-jepsen, whose flags gflags defines.
find_library(KEEL_GFLAGS gflags REQUIRED)
keel_library(tool_flags DEPS base LINKS ${KEEL_GFLAGS})
