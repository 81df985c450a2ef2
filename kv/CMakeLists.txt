# Layer 1: the replicated state. It depends only on base/, LevelDB and zstd.
find_library(KEEL_LEVELDB leveldb REQUIRED)
find_library(KEEL_ZSTD zstd REQUIRED)
file(GLOB_RECURSE sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
keel_library(kv DEPS base LINKS ${KEEL_LEVELDB} ${KEEL_ZSTD} SOURCES ${sources} MUTANTS)
