# The files of backups. They contain the state from kv/, compressed, protected by checksums and
# optionally encrypted. rehearsal/ is a part of keeld's own library.
find_library(KEEL_ZSTD zstd REQUIRED)
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc archive/*.cc store/*.cc)
keel_library(backup DEPS base base_crypto kv LINKS ${KEEL_ZSTD} SOURCES ${sources} MUTANTS)
foreach(folder etcd s3 archiver restore)
  add_subdirectory(${folder})
endforeach()
