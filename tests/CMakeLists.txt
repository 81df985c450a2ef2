find_package(GTest REQUIRED)
add_custom_target(checks)

foreach(folder support sim unit system bench fuzz)
  add_subdirectory(${folder})
endforeach()
