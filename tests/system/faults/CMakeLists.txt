# These suites test real server processes under faults: kills, pauses, network failures, full disks,
# old logs and many clients. The suites network, partitions, libkeel, reconnect and disk need root,
# because they create network namespaces and mount a small disk. Without root they fail and say so.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
if(TARGET keeld)
  function(keel_faults suite)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "SLOW_SECONDS" "")
    set(program ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/${suite}_suite.py
                --server $<TARGET_FILE:keeld>)
    keel_check(faults_${suite} LABELS conformance HEAVY
               COMMAND ${program})
    if(arg_SLOW_SECONDS)
      keel_check(faults_${suite}_slow LABELS slow TIMEOUT ${arg_SLOW_SECONDS} HEAVY
                 COMMAND ${program} --slow)
    endif()
  endfunction()

  keel_faults(leaders)
  keel_faults(outage SLOW_SECONDS 3000)
  keel_faults(network SLOW_SECONDS 1500)
  keel_faults(partitions)
  keel_faults(libkeel)
  keel_faults(reconnect SLOW_SECONDS 600)
  keel_faults(behind SLOW_SECONDS 900)
  keel_faults(rotation SLOW_SECONDS 3000)
  keel_faults(disk)
  keel_faults(many_clients)
  keel_faults(attacks)
  keel_faults(costs)
  keel_faults(api_fuzz SLOW_SECONDS 3000)
  keel_check(faults_leases_slow LABELS slow HEAVY
             COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/leases_suite.py
                     --server $<TARGET_FILE:keeld>)
  if(KEEL_SANITIZE)
    keel_faults(races)
  else()
    keel_faults(clocks)  # its library for wrong clocks does not work with sanitizers
  endif()
endif()
