foreach(folder simfs raft kv node api)
  add_subdirectory(${folder})
endforeach()
