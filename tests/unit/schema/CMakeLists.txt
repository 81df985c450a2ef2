keel_test(schema_test SOURCES schema_test.cc DEPS schema)
