# keeld_test checks the parts of keeld: flags, joining, compaction and logging. keeld_cluster runs
# real keeld processes.
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(keeld_test SOURCES ${sources} DEPS keeld_parts base_process node_support kv_support simfs)
keel_program(keeld-next SOURCES next_release.cc DEPS net server_api node kv raft keeld_parts)
keel_link_allocator(keeld-next)
target_link_options(keeld-next PRIVATE LINKER:--wrap=_ZN4keel2kv13EncodeCommandB5cxx11ERKNS0_7CommandE)

find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
keel_check(keeld_cluster LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/cluster_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_log LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/log_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_joining LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/joining_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_upgrades LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/upgrades_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_rolling_upgrade LABELS slow TIMEOUT 2400 HEAVY
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/rolling_upgrade_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_restarts LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/restarts_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_lost_disk LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/lost_disk_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_encryption LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/encryption_test.py
                   --server $<TARGET_FILE:keeld> --waldump $<TARGET_FILE:waldump>)
keel_check(keeld_values LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/values_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_limits LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/limits_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_threads LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/threads_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(keeld_tracing LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/tracing_test.py
                   --server $<TARGET_FILE:keeld>)
