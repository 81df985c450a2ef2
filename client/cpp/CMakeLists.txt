# libkeel, the C++ SDK. It depends only on base, api and net. Its public headers are
# in include/keel, and include nothing from the other folders.
#
# This folder also builds alone, or within another project. Then it has only the library of package/.
if(NOT COMMAND keel_library)
  cmake_minimum_required(VERSION 3.25)
  file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/../../CMakeLists.txt line REGEX "^project")
  string(REGEX MATCH "[0-9.]+" version "${line}")
  project(keel VERSION ${version} LANGUAGES CXX)
  if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release)
  endif()
  add_subdirectory(package)
  return()
endif()
add_subdirectory(package)
set_target_properties(keel PROPERTIES EXCLUDE_FROM_ALL TRUE)

# The programs of this tree link the same code as keel_client, and share its Asio and its messages.
file(GLOB sources CONFIGURE_DEPENDS *.cc core/*.cc host/*.cc merging/*.cc)
file(GLOB live_sources CONFIGURE_DEPENDS live/*.cc)
keel_library(keel_client DEPS base net api releases SOURCES ${sources} ${live_sources})
# Only these files need the JSON library, which takes long to compile.
set_source_files_properties(fields.cc ${live_sources} PROPERTIES UNITY_GROUP live)
# tests/system/clients links copies of these files with planted bugs in their place.
set_source_files_properties(core/calls.cc core/watch_state.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_include_directories(keel_client PUBLIC include)
target_compile_definitions(keel_client PRIVATE KEEL_VERSION="${PROJECT_VERSION}")

