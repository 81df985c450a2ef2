add_compile_options(${KEEL_COROUTINE_OPTIONS})
keel_test(client_test DEPS keel_client base_process)
