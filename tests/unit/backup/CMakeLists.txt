# Tests of backup files and of data directories that are restored from them.
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(backup_test SOURCES ${sources}
          DEPS keeld_parts etcd_restore restore backup backup_s3 node node_support kv_support simfs base_fs)

# These tests run real processes: they save snapshots under load, and recover a lost cluster.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
keel_check(backup_drill LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/drill_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
keel_check(backup_survivor LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/survivor_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
keel_check(backup_ways_out LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/ways_out_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
keel_check(backup_space LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/space_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
keel_check(backup_tokens LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/tokens_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
keel_check(backup_pages LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/pages_test.py
                   $<TARGET_FILE:keeld> $<TARGET_FILE:keelctl>)

# This test checks the continuous archive of real clusters.
keel_program(keel-archive-probe SOURCES archive_probe.cc DEPS restore backup kv net base_fs)
keel_check(backup_archive LABELS conformance HEAVY
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/archive_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>
                   --probe $<TARGET_FILE:keel-archive-probe>)
