add_subdirectory(support)
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(node_test SOURCES ${sources} DEPS node node_support raft_support)
