# Programs that use libkeel with real members.
# In a unity build, g++ 12 wrongly warns of coroutines that use private types.
add_compile_options($<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage> ${KEEL_COROUTINE_OPTIONS})

keel_program(client_live_test SOURCES live_test.cc async_live.cc config_live.cc coroutine_live.cc
                                      exceptions_live.cc fixture_live.cc rows_live.cc service_live.cc table_live.cc
                                      transaction_live.cc undo_model_live.cc
             DEPS keel_client LINKS GTest::gtest GTest::gtest_main)
keel_program(client_load
             SOURCES load_main.cc load_coroutines.cc load_locks.cc load_once.cc load_silence.cc load_watch.cc
             DEPS keel_client LINKS ${KEEL_GFLAGS})
