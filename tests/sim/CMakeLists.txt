foreach(folder node raft crash scenarios)
  add_subdirectory(${folder})
endforeach()
