# net_support holds what the tests share. net_test_server serves clients in other languages.
keel_library(net_support DEPS net local_channel SOURCES test_service.cc frames.cc sans_io.cc)
keel_program(net_test_server SOURCES test_server.cc DEPS net_support net_services)

keel_test(net_test DEPS net_support net_services)

add_subdirectory(tls)
