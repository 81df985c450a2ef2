# ctest starts the tests in this order, so the longest come first.
foreach(folder server kv backup client/cpp raft wal net schema tools jepsen base)
  add_subdirectory(${folder})
endforeach()
