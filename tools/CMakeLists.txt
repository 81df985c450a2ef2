foreach(folder flags etcd_import keelctl waldump)
  add_subdirectory(${folder})
endforeach()
