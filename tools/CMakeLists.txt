foreach(folder restore archive keelctl waldump)
  add_subdirectory(${folder})
endforeach()
