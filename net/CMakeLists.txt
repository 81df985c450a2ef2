# HTTP/2, gRPC and HTTP/1.1 as sessions without I/O, and the event loop that connects them to
# sockets. This folder does not depend on raft, wal or kv. Only its .cc files include Asio, Beast and
# nghttp2.
find_library(KEEL_NGHTTP2 nghttp2 REQUIRED)
find_package(ZLIB REQUIRED)
find_package(Boost 1.74 REQUIRED CONFIG)
add_subdirectory(tls)
keel_library(net DEPS base errors batch_api errors_api net_tls
             LINKS ${KEEL_NGHTTP2} ZLIB::ZLIB Boost::headers MUTANTS)
add_subdirectory(services)
