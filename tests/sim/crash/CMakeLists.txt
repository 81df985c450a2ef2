# The crash enumeration simulates a crash at every disk operation of a workload. To add a workload,
# add a file here and a line in workloads.cc.
set(sources arguments.cc enumerator.cc workloads.cc kv_workload.cc wal_check.cc wal_workload.cc)
set(libraries wal wal_support kv kv_support simfs)

keel_library(crash DEPS ${libraries} SOURCES ${sources} MUTANTS)
keel_program(keel-crash SOURCES main.cc DEPS crash)
keel_program(keel-crash-mutants SOURCES mutants_main.cc DEPS crash MUTANTS)

keel_test(crash_wal_workload_test DEPS crash encryption
          SOURCES wal_workload_test.cc encrypted_files_test.cc encrypted_directory_test.cc
                  key_stream_guard.cc key_stream_test.cc)
keel_check(crash_slice COMMAND keel-crash --states-max 2500 LABELS sim)
keel_check(crash_cover COMMAND keel-crash LABELS cover)
