foreach(folder flags restore archive keelctl waldump)
  add_subdirectory(${folder})
endforeach()
