keel_find_sources(sources *_test.cc)
keel_test(base_test SOURCES ${sources} ../../support/simfs/simulated_file_system_test.cc DEPS base base_fs base_process simfs)
add_subdirectory(document)
