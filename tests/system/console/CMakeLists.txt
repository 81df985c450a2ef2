# Tests of the web console, with real members and a browser.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
keel_check(console_suite LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/console_suite.py --server $<TARGET_FILE:keeld>)
