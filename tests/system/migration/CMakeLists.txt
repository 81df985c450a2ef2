# These tests use Debian's etcd. `./run conformance --current` runs them with the newest one.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
keel_check(migration LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/migration_suite.py --server $<TARGET_FILE:keeld>)
keel_check(migration_switchover LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/switchover_suite.py --server $<TARGET_FILE:keeld>)
keel_check(migration_deadlines LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/deadlines_suite.py --server $<TARGET_FILE:keeld>)
keel_check(migration_slow LABELS slow
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/migration_suite.py --server $<TARGET_FILE:keeld> --slow)
