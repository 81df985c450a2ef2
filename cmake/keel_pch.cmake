# Compiles the headers that nearly every file includes only once, because reading the standard
# library again and again takes a third of a build's time. Only the release build does this; the
# other builds detect files that forget an include.

set(KEEL_PCH_HEADERS
  <algorithm> <array> <atomic> <chrono> <condition_variable> <cstdint> <cstring> <deque> <functional> <iostream>
  <limits> <map> <memory> <mutex> <optional> <random> <set> <span> <sstream> <string> <string_view> <thread>
  <tuple> <unordered_map> <unordered_set> <utility> <variant> <vector>
  # These are the headers of generated messages and of Asio's core.
  <google/protobuf/generated_enum_reflection.h> <google/protobuf/generated_message_reflection.h>
  <google/protobuf/message.h> <google/protobuf/unknown_field_set.h>
  <boost/asio/any_io_executor.hpp> <boost/asio/io_context.hpp> <boost/asio/ip/tcp.hpp> <boost/asio/post.hpp>
  <boost/asio/steady_timer.hpp>)

# CMake attaches compiled headers to a target, and a target needs a source file.
function(keel_make_pch name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "HEADERS;LINKS")
  set(nothing ${PROJECT_BINARY_DIR}/generated/nothing.cc)
  file(CONFIGURE OUTPUT ${nothing} CONTENT "")
  add_library(${name} OBJECT ${nothing})
  target_link_libraries(${name} PRIVATE ${arg_LINKS})
  target_precompile_headers(${name} PRIVATE ${arg_HEADERS})
endfunction()

# keel_use_pch(TARGET): lets the target use the compiled headers, or those of the tests if it links
# GoogleTest.
function(keel_use_pch name)
  if(NOT KEEL_PCH)
    return()
  endif()
  if(NOT TARGET keel_pch)
    find_package(GTest REQUIRED)
    keel_make_pch(keel_pch HEADERS ${KEEL_PCH_HEADERS})
    keel_make_pch(keel_pch_tests HEADERS ${KEEL_PCH_HEADERS} <gmock/gmock.h> <gtest/gtest.h>
                  LINKS GTest::gmock GTest::gtest)
    keel_optimise(keel_pch_tests -O0)
  endif()
  get_target_property(links ${name} LINK_LIBRARIES)
  if("GTest::gtest" IN_LIST links)
    target_precompile_headers(${name} REUSE_FROM keel_pch_tests)
  else()
    target_precompile_headers(${name} REUSE_FROM keel_pch)
  endif()
endfunction()
