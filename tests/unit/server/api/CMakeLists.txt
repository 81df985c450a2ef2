add_subdirectory(support)
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(api_test SOURCES ${sources} DEPS server_api api_support)
