# TLS as a ByteStream that wraps another ByteStream. OpenSSL is private to the .cc files.
find_package(OpenSSL REQUIRED)
keel_library(net_tls DEPS base errors LINKS OpenSSL::SSL OpenSSL::Crypto MUTANTS)
