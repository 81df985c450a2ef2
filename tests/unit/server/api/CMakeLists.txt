keel_test(api_test DEPS server_api api_support)
