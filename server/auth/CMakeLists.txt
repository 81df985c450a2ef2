# Passwords and tokens, by which clients prove who they are.
find_package(OpenSSL REQUIRED)
find_package(Protobuf REQUIRED)
find_library(KEEL_CRYPT crypt REQUIRED)
keel_library(auth DEPS base base_crypto kv net LINKS OpenSSL::Crypto protobuf::libprotobuf ${KEEL_CRYPT} MUTANTS)
