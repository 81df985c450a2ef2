# Every build must open the files that each release has written. make_samples.py writes them.
keel_program(format-bytes SOURCES format_bytes.cc DEPS peer node kv raft)

# The suite sets a member's clock with libkeel-chaos.so, which a build with a sanitizer cannot load.
if(NOT KEEL_SANITIZE)
  find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
  keel_check(frozen_formats LABELS conformance
             COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/frozen_suite.py
                     --server $<TARGET_FILE:keeld>)
endif()
