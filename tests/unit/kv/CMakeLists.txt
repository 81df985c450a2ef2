file(GLOB support CONFIGURE_DEPENDS support/*.cc)
keel_library(kv_support DEPS kv simfs base_fs SOURCES ${support} MUTANTS)

# Debian's LevelDB is not instrumented, so TSan would report its locks as races. Under TSan the
# tests use only the in-memory engine, and the tests named level_ are left out.
set(tests_leveldb 1)
if(KEEL_SANITIZE MATCHES "thread")
  set(tests_leveldb 0)
endif()
foreach(flavour kv_support kv_support_mutants)
  target_compile_definitions(${flavour} PUBLIC KEEL_TESTS_LEVELDB=${tests_leveldb})
endforeach()

file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
list(REMOVE_ITEM sources model_test.cc)
if(NOT tests_leveldb)
  list(FILTER sources EXCLUDE REGEX "^level_")
endif()
keel_test(kv_test SOURCES ${sources} DEPS kv_support)

# Every run executes a part of the model test. The million operations on each engine are a separate
# check.
keel_test(kv_model_test SOURCES model_test.cc DEPS kv_support OWN_MAIN)
keel_check(kv_model_million COMMAND kv_model_test --operations 1000000 LABELS slow TIMEOUT 1800)

# Checks that the tests find known bugs of other stores when they are switched on, one at a time.
keel_program(keel-kv-mutants SOURCES mutant_hunt.cc DEPS kv_support MUTANTS)
