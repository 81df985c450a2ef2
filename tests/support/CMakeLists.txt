keel_without_exceptions()

foreach(folder simfs raft kv net node api)
  add_subdirectory(${folder})
endforeach()
