# Programs that use libkeel with real members.
add_compile_options(${KEEL_COROUTINE_OPTIONS})

keel_program(client_live_test SOURCES live_test.cc config_live.cc fixture_live.cc table_live.cc
                                      transaction_live.cc undo_model_live.cc
             DEPS keel_client LINKS GTest::gtest GTest::gtest_main)
keel_program(client_load
             SOURCES load_main.cc load_coroutines.cc load_locks.cc load_once.cc load_silence.cc load_watch.cc
             DEPS keel_client LINKS ${KEEL_GFLAGS})
