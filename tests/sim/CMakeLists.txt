keel_without_exceptions()

foreach(folder node raft crash scenarios search)
  add_subdirectory(${folder})
endforeach()
