# Tests of server/backup/archiver without a node: archivers of two members share a log, and their disk
# fails.
keel_test(archiver_test DEPS archiver restore node_support kv_support simfs)

# keel-archive-mutants checks that these tests find certain bugs; tests/sim/node finds the others.
keel_program(keel-archive-mutants SOURCES mutant_hunt.cc LINKS GTest::gmock GTest::gtest
             DEPS archiver restore node_support kv_support simfs MUTANTS)
target_sources(keel-archive-mutants PRIVATE $<TARGET_OBJECTS:archiver_test>)
