# Each source file is a fuzzer. The first word of its name is the library that it tests:
# raft_step.cc becomes the program fuzz_raft_step, linked to raft and, if it exists, to
# raft_support.
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cc)
foreach(source ${sources})
  string(REGEX REPLACE "\\.cc$" "" name ${source})
  string(REGEX REPLACE "_.*" "" library ${name})
  set(support)
  if(TARGET ${library}_support)
    set(support ${library}_support)
  endif()
  if(name STREQUAL net_gateway)
    set(support net_services)
  endif()
  keel_fuzzer(${name} SOURCES ${source} DEPS ${library} ${support})
endforeach()
