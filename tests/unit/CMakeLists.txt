# ctest starts the tests in this order, so the longest come first.
foreach(folder server kv client/cpp raft wal net tools jepsen base)
  add_subdirectory(${folder})
endforeach()
