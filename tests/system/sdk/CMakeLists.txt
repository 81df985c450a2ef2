# Tests of libkeel, the client library: its parts alone, and the library with real members.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
find_package(GTest REQUIRED)
find_library(KEEL_GFLAGS gflags REQUIRED)
add_compile_options(${KEEL_COROUTINE_OPTIONS})

keel_program(client_live_test SOURCES live_test.cc config_live.cc sharding_live.cc transaction_live.cc undo_model_live.cc
             DEPS keel_client LINKS GTest::gtest GTest::gtest_main)
keel_program(client_load
             SOURCES load_main.cc load_coroutines.cc load_locks.cc load_once.cc load_silence.cc load_watch.cc
             DEPS keel_client LINKS ${KEEL_GFLAGS})

# The suite starts three members, and kills and pauses them. With --slow it runs the full number of
# operations.
if(TARGET keeld)
  set(suite ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/sdk_suite.py
            --server $<TARGET_FILE:keeld> --programs ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  keel_check(client_suite LABELS conformance TIMEOUT 2400 COMMAND ${suite})
  keel_check(client_suite_slow LABELS slow TIMEOUT 2400 HEAVY COMMAND ${suite} --slow)
endif()

file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
list(REMOVE_ITEM sources live_test.cc)
keel_test(client_test SOURCES ${sources} DEPS keel_client base_process)

# This suite installs the library as a user does. Nobody installs a build with a sanitizer.
if(TARGET keeld AND NOT KEEL_SANITIZE)
  keel_check(client_package_suite LABELS conformance
             COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/package_suite.py
                     --server $<TARGET_FILE:keeld> --build-dir ${PROJECT_BINARY_DIR})
endif()

# Doxygen must accept the public headers without a warning.
keel_check(client_reference LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/reference_test.py)
