foreach(folder flags backup keelctl waldump)
  add_subdirectory(${folder})
endforeach()
