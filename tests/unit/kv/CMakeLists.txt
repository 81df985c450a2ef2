keel_without_exceptions()

keel_find_sources(sources *_test.cc)
list(REMOVE_ITEM sources model_test.cc)
if(KEEL_SANITIZE MATCHES "thread")  # see tests/support/kv
  list(FILTER sources EXCLUDE REGEX "^engine/level_")
endif()
keel_test(kv_test SOURCES ${sources} DEPS kv_support)

# Every run executes a part of the model test. The million operations on each engine are a separate
# check.
keel_test(kv_model_test SOURCES model_test.cc DEPS kv_support OWN_MAIN)
keel_check(kv_model_million COMMAND kv_model_test --operations 1000000 LABELS slow)

# Checks that the tests find known bugs of other stores when they are switched on, one at a time.
keel_program(keel-kv-mutants SOURCES mutant_hunt.cc DEPS kv_support MUTANTS)
