# Copies the SDK's headers from the tree `root` to `out`, so that a program sees none of them outside
# of keel/. It may then have a base/status.h or a net/rpc.h of its own.
#
# Other headers of this tree that the public ones include go to keel/internal. The includes are changed
# to match. A file that is already up to date keeps its time.
cmake_policy(VERSION 3.25)

function(copy_header source name)
  file(READ "${source}" text)
  string(REGEX MATCHALL "#include \"(base|net|api/errors|api/releases)/[^\"]+" includes "${text}")
  string(REGEX REPLACE "#include \"(base|net|api/errors|api/releases)/" "#include \"keel/internal/\\1/" text "${text}")
  string(REGEX REPLACE "#include \"([^\"]+)\"" "#include <\\1>" text "${text}")
  if(name STREQUAL "internal/base/result.h")
    string(REPLACE "#pragma once\n" "#pragma once\n#define KEEL_IN_APPLICATION\n" text "${text}")
  endif()
  file(CONFIGURE OUTPUT "${out}/keel/${name}" CONTENT "@text@" @ONLY)
  list(TRANSFORM includes REPLACE "#include \"" "")
  foreach(include ${includes})
    copy_header("${root}${include}" "internal/${include}")
  endforeach()
endfunction()

set(public "${root}client/cpp/include/keel")
file(GLOB names RELATIVE "${public}" "${public}/*.h")
foreach(name ${names})
  copy_header("${public}/${name}" "${name}")
endforeach()
