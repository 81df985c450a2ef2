add_compile_options(${KEEL_COROUTINE_OPTIONS})
keel_test(client_test DEPS keel_client local_channel base_process)
