foreach(folder flags keelctl waldump)
  add_subdirectory(${folder})
endforeach()
