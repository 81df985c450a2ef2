find_library(KEEL_GFLAGS gflags REQUIRED)
# The load generator of data_side.py.
keel_program(data-load SOURCES data_workloads.cc data_load.cc DEPS net api LINKS ${KEEL_GFLAGS})
keel_link_allocator(data-load)
# The application of partitions_bench.py.
keel_program(steady-client SOURCES steady_client.cc DEPS keel_client LINKS ${KEEL_GFLAGS})
# The load of many_bench.py for libkeel.
keel_program(many-load SOURCES many_load.cc DEPS keel_client LINKS ${KEEL_GFLAGS})
# The slow disk of apps_bench.py and partitions_bench.py.
keel_program(slow-syncs SOURCES slow_syncs.cc)
# The slow disk of shop_long_bench.py.
keel_program(slow-reads SOURCES slow_reads.cc)

if(KEEL_SANITIZE OR NOT TARGET keeld)
  set_target_properties(data-load many-load steady-client slow-syncs slow-reads PROPERTIES EXCLUDE_FROM_ALL TRUE)
endif()
