keel_library(kv_support DEPS kv simfs base_fs MUTANTS)
# Debian's LevelDB is not instrumented, so TSan would report its locks as races. Under TSan the
# tests use only the in-memory engine, and the tests named level_ are left out.
set(tests_leveldb 1)
if(KEEL_SANITIZE MATCHES "thread")
  set(tests_leveldb 0)
endif()
foreach(flavour kv_support kv_support_mutants)
  target_compile_definitions(${flavour} PUBLIC KEEL_TESTS_LEVELDB=${tests_leveldb})
endforeach()
