# These tests check what operators use: the alerts, the systemd unit, and the pages that list all
# flags and metrics.
keel_check(deploy_files LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/files_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(deploy_pages LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/pages_test.py
                   $<TARGET_FILE:keeld>)
keel_check(deploy_monitoring LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/monitoring_test.py
                   --server $<TARGET_FILE:keeld>)
keel_check(deploy_up LABELS conformance HEAVY
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/up_test.py
                   $<TARGET_FILE:keeld> $<TARGET_FILE:keelctl>)
# Runs docs/guides/hosts.md, the instructions for a cluster on several hosts, with network namespaces as
# hosts. The test needs root and says so.
keel_check(deploy_hosts LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/hosts_test.py
                   $<TARGET_FILE:keeld> $<TARGET_FILE:keelctl>)
# Runs all blocks of docs/tutorial/quick_start.md in one shell. Needs root for its namespaces.
keel_check(deploy_quick_start LABELS conformance HEAVY
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/quick_start_test.py
                   $<TARGET_FILE:keeld> $<TARGET_FILE:keelctl>)
