keel_without_exceptions()

foreach(folder node api backup auth peer)
  add_subdirectory(${folder})
endforeach()

# keeld_test checks the parts of keeld: flags, joining, compaction and logging.
keel_test(keeld_test DEPS keeld_parts base_process node_support kv_support simfs)
