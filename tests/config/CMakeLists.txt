keel_test(config_test SOURCES schema_test.cc DEPS config)
