# Tests of keel-jepsen: its parts, its cleanup after an interruption, and a short run with all
# faults.
keel_test(jepsen_parts_test DEPS jepsen_nemesis
          SOURCES schedule_test.cc majority_test.cc adaptive_timeout_test.cc ports_test.cc namespace_network_test.cc packets_test.cc
                  shims_test.cc network_test.cc judges_test.cc padding_test.cc)
# These test programs start themselves as the servers of a fake cluster.
keel_test(jepsen_cluster_test SOURCES cluster_test.cc DEPS jepsen_cluster OWN_MAIN)
keel_test(jepsen_nemesis_test SOURCES nemesis_test.cc DEPS jepsen_nemesis OWN_MAIN)

if(TARGET keeld)
  keel_check(chaos_sandbox LABELS chaos
             COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/sandbox_suite.py
                     --server $<TARGET_FILE:keeld>)
endif()

# The timeouts leave many times the normal duration, because the machine may be slow. The run itself
# reports a cluster that does not recover. Sanitizer builds skip these tests, because a sanitizer must
# be the first preloaded library.
if(TARGET keeld AND TARGET keelctl AND NOT KEEL_SANITIZE)
  set(chaos $<TARGET_FILE:keel-jepsen> --server $<TARGET_FILE:keeld> --seed 1)
  keel_check(chaos_slice LABELS chaos TIMEOUT 1200 HEAVY COMMAND ${chaos} --once --rate 600)
  keel_check(chaos_slice_slow LABELS slow TIMEOUT 1800 HEAVY COMMAND ${chaos} --time 120)
  keel_check(chaos_cleanup LABELS chaos HEAVY
             COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/cleanup_suite.py
                     --jepsen $<TARGET_FILE:keel-jepsen> --server $<TARGET_FILE:keeld>)
  keel_check(chaos_page LABELS chaos
             COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/page_suite.py
                     --jepsen $<TARGET_FILE:keel-jepsen> --server $<TARGET_FILE:keeld>)
endif()
