# Layer 2: the files of backups. They contain the state from kv/, compressed, protected by checksums
# and optionally encrypted.
find_package(OpenSSL REQUIRED)
find_library(KEEL_ZSTD zstd REQUIRED)
file(GLOB_RECURSE sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
set(etcd_sources ${sources})
list(FILTER etcd_sources INCLUDE REGEX "^etcd/")
set(s3_sources ${sources})
list(FILTER s3_sources INCLUDE REGEX "^s3/")
list(FILTER sources EXCLUDE REGEX "^(etcd|s3)/")
keel_library(backup DEPS base kv LINKS OpenSSL::Crypto ${KEEL_ZSTD} SOURCES ${sources} MUTANTS)
# etcd's files need Protobuf.
keel_library(etcd_files DEPS base kv backup api SOURCES ${etcd_sources} MUTANTS)
# Only programs that open addresses need libcurl.
find_package(CURL REQUIRED)
find_library(KEEL_PUGIXML pugixml REQUIRED)
keel_library(backup_s3 DEPS base base_process backup LINKS CURL::libcurl ${KEEL_PUGIXML}
             SOURCES ${s3_sources} MUTANTS)
