# `./run bench --parts` runs these programs.
keel_benchmark(bench_raft SOURCES raft_bench.cc DEPS raft)
keel_benchmark(bench_wal SOURCES wal_bench.cc DEPS wal base_fs)
keel_benchmark(bench_kv SOURCES kv_bench.cc DEPS kv base_fs)
# Measures the alternative key layouts that docs/design/kv_layout.md compares, not the code of the store.
keel_program(kv-layout-bench SOURCES kv_layout_bench.cc DEPS kv)
# Measures the time to open a store and its memory for different numbers of keys. This is a separate
# program, because each measurement needs its own process.
keel_program(kv-open-bench SOURCES kv_open_bench.cc DEPS kv base_fs)
keel_link_allocator(kv-open-bench)
# Measures libkeel's puts against a running cluster, for sdk_bench.py and backup_bench.py.
find_library(KEEL_GFLAGS gflags REQUIRED)
keel_program(client-bench SOURCES client_bench.cc DEPS keel_client LINKS ${KEEL_GFLAGS})
# The load generator of data_side.py.
keel_program(data-load SOURCES data_workloads.cc data_load.cc DEPS net api LINKS ${KEEL_GFLAGS})
keel_link_allocator(data-load)
# The application of partitions_bench.py.
keel_program(steady-client SOURCES steady_client.cc DEPS keel_client LINKS ${KEEL_GFLAGS})
# The slow disk of apps_bench.py and partitions_bench.py.
keel_program(slow-syncs SOURCES slow_syncs.cc)

# No test needs these programs, so they are built only on request.
set_target_properties(kv-layout-bench kv-open-bench client-bench PROPERTIES EXCLUDE_FROM_ALL TRUE)

if(KEEL_SANITIZE OR NOT TARGET keeld)
  set_target_properties(data-load steady-client slow-syncs PROPERTIES EXCLUDE_FROM_ALL TRUE)
else()
  find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
  keel_check(bench_smoke LABELS conformance HEAVY
             COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/smoke_test.py $<TARGET_FILE_DIR:keeld>)
endif()
