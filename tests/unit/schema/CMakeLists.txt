keel_test(schema_test SOURCES readers_test.cc DEPS schema)
