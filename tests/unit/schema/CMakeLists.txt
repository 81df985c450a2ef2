keel_test(document_test SOURCES readers_test.cc DEPS document)
