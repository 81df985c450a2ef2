# These suites test a cluster of three real processes with clients of other projects. Each suite can
# also run against etcd (`tests/system/conformance/go_test.py --server etcd`), which shows whether the
# suite itself is correct.
if(TARGET keeld)
  foreach(suite etcdctl auth tls_auth limits python node go)
    set(options "")
    if(suite STREQUAL node OR suite STREQUAL go)
      set(options --build-dir ${PROJECT_BINARY_DIR}/conformance)
    endif()
    # Use Debian's own Python, because another Python does not find Debian's packages.
    keel_check(conformance_${suite} LABELS conformance
      COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${suite}_suite.py
              --server $<TARGET_FILE:keeld> ${options})
  endforeach()
  keel_check(conformance_etcdctl_slow LABELS slow
    COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/etcdctl_suite.py --server $<TARGET_FILE:keeld> --slow)
  # These suites compare keelctl with etcdctl and test its failures, repeated commands, keelctl
  # doctor, undo, the demo and TLS. If Debian's etcd is installed, two of them also run against etcd.
  foreach(suite keelctl keelctl_work keelctl_refusals keelctl_repeat keelctl_doctor keelctl_history
                keelctl_config keelctl_demo keelctl_live keelctl_rollout keelctl_mistakes tls)
    keel_check(conformance_${suite} LABELS conformance
      COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${suite}_suite.py
              --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
  endforeach()
  # This test interrupts and repeats commands as a hasty operator would. The short run has every
  # kind of story, and the long one takes new seeds.
  set(operator /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/hurried_operator.py
               --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
  keel_check(hurried_operator LABELS conformance COMMAND ${operator})
  keel_check(hurried_operator_slow LABELS slow TIMEOUT 1800 COMMAND ${operator} --seed new --stories 160)
  # This test checks how `./run conformance --current` reports a package registry that does not
  # respond. The run itself needs all registries, so it is not a test here.
  keel_check(conformance_newest LABELS conformance
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/newest_test.py)
  find_program(KEEL_ETCD etcd)
  if(KEEL_ETCD)
    foreach(suite keelctl keelctl_work)
      keel_check(conformance_${suite}_etcd LABELS slow
        COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${suite}_suite.py
                --server ${KEEL_ETCD} --keelctl $<TARGET_FILE:keelctl>)
    endforeach()
  endif()
endif()
