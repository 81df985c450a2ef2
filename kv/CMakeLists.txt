# The replicated state. It depends only on base/, the list of errors in api/, and LevelDB.
keel_without_exceptions()
find_library(KEEL_LEVELDB leveldb REQUIRED)
file(GLOB_RECURSE sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
keel_library(kv DEPS base errors LINKS ${KEEL_LEVELDB} SOURCES ${sources} MUTANTS)
