# Tests of server/archive without a node: archivers of two members share a log, and their disk
# fails.
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
keel_test(archiver_test SOURCES ${sources} DEPS archiver node_support kv_support simfs)

# keel-archive-mutants checks that these tests find certain bugs; tests/sim/node finds the others.
find_package(GTest REQUIRED)
keel_program(keel-archive-mutants SOURCES mutant_hunt.cc LINKS GTest::gmock GTest::gtest
             DEPS archiver node_support kv_support simfs MUTANTS)
target_sources(keel-archive-mutants PRIVATE $<TARGET_OBJECTS:archiver_test>)
