# Keel's build. Every folder is one target with a CMakeLists.txt of its own; the helper functions
# that describe a target are in scripts/cmake/. Includes are rooted here, as in "raft/raft.h".
cmake_minimum_required(VERSION 3.25)
# `./run version NEW` changes the version, here and in the files that must repeat it.
project(keel VERSION 0.1.0 LANGUAGES CXX)

# Another project that includes this one gets only the C++ SDK, as Keel::keel.
if(NOT PROJECT_IS_TOP_LEVEL)
  add_subdirectory(client/cpp)
  return()
endif()

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/scripts/cmake)
include(keel_toolchain)
include(keel_pch)
include(keel_targets)

option(BUILD_TESTING "Build the tests, which need GoogleTest" ON)

# The layers, lowest first (docs/design/architecture.md).
foreach(folder base api raft wal kv net server client/cpp tools jepsen examples)
  add_subdirectory(${folder})
endforeach()
if(BUILD_TESTING)
  enable_testing()
  add_subdirectory(tests)
endif()
