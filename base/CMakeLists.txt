# base depends on no other library of Keel.
find_library(KEEL_XXHASH xxhash REQUIRED)
keel_library(base LINKS ${KEEL_XXHASH} MUTANTS)
foreach(folder crypto document fs process)
  add_subdirectory(${folder})
endforeach()
