# Layer 0: base depends on no other library of Keel.
find_library(KEEL_XXHASH xxhash REQUIRED)
keel_library(base LINKS ${KEEL_XXHASH} MUTANTS)
add_subdirectory(fs)
add_subdirectory(process)
