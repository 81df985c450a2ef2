# Compiles the headers that nearly every file includes only once, because reading the standard
# library again and again takes a third of a build's time. `./run soak includes` finds the files
# that forget an include.

# A folder that needs other headers sets both variables for itself.
set(KEEL_PCH_NAME keel_pch)
set(KEEL_PCH_HEADERS
  ${PROJECT_SOURCE_DIR}/base/common_templates.h
  <algorithm> <array> <atomic> <chrono> <condition_variable> <cstdint> <cstring> <deque> <functional> <iostream>
  <limits> <map> <memory> <mutex> <optional> <random> <set> <span> <sstream> <string> <string_view> <thread>
  <tuple> <unordered_map> <unordered_set> <utility> <variant> <vector>
  # These are the headers of generated messages.
  <google/protobuf/generated_enum_reflection.h> <google/protobuf/generated_message_reflection.h>
  <google/protobuf/message.h> <google/protobuf/unknown_field_set.h>)

# keel_use_pch(TARGET): lets the target use the compiled headers that fit it: with or without
# GoogleTest.
function(keel_use_pch name)
  if(NOT KEEL_PCH)
    return()
  endif()
  set(pch ${KEEL_PCH_NAME})
  set(headers ${KEEL_PCH_HEADERS})
  set(options "")
  set(framework "")
  get_target_property(links ${name} LINK_LIBRARIES)
  if("GTest::gtest" IN_LIST links)
    string(APPEND pch _tests)
    list(APPEND headers <gmock/gmock.h> <gtest/gtest.h>)
    list(APPEND options -O0)
    set(framework GTest::gmock GTest::gtest)
  endif()
  if(NOT TARGET ${pch})
    # CMake attaches compiled headers to a target, and a target needs a source file.
    set(nothing ${PROJECT_BINARY_DIR}/generated/nothing.cc)
    file(CONFIGURE OUTPUT ${nothing} CONTENT "")
    add_library(${pch} OBJECT ${nothing})
    target_link_libraries(${pch} PRIVATE ${framework})
    target_compile_options(${pch} PRIVATE ${options})
    target_precompile_headers(${pch} PRIVATE ${headers})
  endif()
  target_compile_options(${name} PRIVATE ${options})
  target_precompile_headers(${name} REUSE_FROM ${pch})
endfunction()
