file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(peer_test SOURCES ${sources} DEPS peer)
