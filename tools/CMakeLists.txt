foreach(folder flags etcd_import libkeel_archive keelctl waldump)
  add_subdirectory(${folder})
endforeach()
