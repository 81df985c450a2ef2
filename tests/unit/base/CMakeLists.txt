file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc fs/*_test.cc process/*_test.cc
     ../../support/simfs/*_test.cc)
keel_test(base_test SOURCES ${sources} DEPS base base_fs base_process simfs)
