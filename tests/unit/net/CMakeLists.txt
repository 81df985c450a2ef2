# net_support holds what the tests share. net_test_server serves clients in other languages.
keel_library(net_support DEPS net SOURCES test_service.cc frames.cc sans_io.cc)
keel_program(net_test_server SOURCES test_server.cc DEPS net_support net_services)

file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(net_test SOURCES ${sources} services/services_test.cc DEPS net_support net_services)

add_subdirectory(tls)
