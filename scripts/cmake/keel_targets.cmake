# The functions with which a folder describes its targets. In all of them, DEPS are libraries of
# this tree and LINKS are external libraries.
#
#   keel_library(raft DEPS base [LINKS ...] [SOURCES ...] [EXCLUDE main.cc] [MUTANTS])
#   keel_program(keel-sim SOURCES main.cc [DEPS ...] [LINKS ...] [MUTANTS])
#   keel_test(raft_test [SOURCES ...] [DEPS ...] [LINKS ...] [OWN_MAIN])
#   keel_check(sim_quick COMMAND keel-sim --seeds 40 LABELS sim)
#   keel_fuzzer(raft_step SOURCES raft_step.cc [DEPS ...])
#
# Without SOURCES, a target has the files of its folder, and of the subfolders that have no CMakeLists.txt.
#
# MUTANTS on a library also creates its variant <name>_mutants, which is compiled with KEEL_MUTANTS=1.
# The variant links the same variant of its DEPS, and is built only if another target needs it.
# MUTANTS on a program links that variant. Such programs are built only on request.

# Maps the names of libraries to their variant: raft -> raft_mutants.
function(keel_flavoured out suffix)
  list(TRANSFORM ARGN APPEND "${suffix}")
  set(${out} ${ARGN} PARENT_SCOPE)
endfunction()

# Lets the compiler read several files of target `name` as one, so that it reads their headers once.
# The groups have equal sizes, and at most KEEL_UNITY files.
function(keel_group_sources name)
  if(NOT KEEL_UNITY)
    return()
  endif()
  list(LENGTH ARGN count)
  math(EXPR groups "(${count} + ${KEEL_UNITY} - 1) / ${KEEL_UNITY}")
  set(number 0)
  foreach(file ${ARGN})
    math(EXPR group "${number} * ${groups} / ${count}")
    set_source_files_properties(${file} PROPERTIES UNITY_GROUP ${group})
    math(EXPR number "${number} + 1")
  endforeach()
  set_target_properties(${name} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
endfunction()

function(keel_add_library name suffix)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "" "DEPS;LINKS;SOURCES")
  keel_flavoured(deps "${suffix}" ${arg_DEPS})
  if(arg_SOURCES)
    add_library(${name}${suffix} STATIC ${arg_SOURCES})
    keel_group_sources(${name}${suffix} ${arg_SOURCES})
    set(scope PUBLIC)
  else()
    add_library(${name}${suffix} INTERFACE)
    set(scope INTERFACE)
  endif()
  target_include_directories(${name}${suffix} ${scope} ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name}${suffix} ${scope} ${deps} ${arg_LINKS})
  if(arg_SOURCES)
    keel_use_pch(${name}${suffix})
  endif()
  if(suffix)
    target_compile_definitions(${name}${suffix} ${scope} KEEL_MUTANTS=1)
    set_target_properties(${name}${suffix} PROPERTIES EXCLUDE_FROM_ALL TRUE)
  endif()
endfunction()

# Finds the files of the current folder that match `pattern`, and those of its subfolders that have no
# CMakeLists.txt of their own.
function(keel_find_sources out pattern)
  file(GLOB_RECURSE files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS ${pattern})
  file(GLOB_RECURSE lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CMakeLists.txt)
  list(REMOVE_ITEM lists CMakeLists.txt)
  foreach(path ${lists})
    cmake_path(GET path PARENT_PATH folder)
    list(FILTER files EXCLUDE REGEX "^${folder}/")
  endforeach()
  set(${out} ${files} PARENT_SCOPE)
endfunction()

function(keel_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "MUTANTS" "" "DEPS;LINKS;SOURCES;EXCLUDE")
  if(NOT arg_SOURCES)
    keel_find_sources(arg_SOURCES *.cc)
    if(arg_EXCLUDE)
      list(REMOVE_ITEM arg_SOURCES ${arg_EXCLUDE})
    endif()
  endif()
  keel_add_library(${name} "" DEPS ${arg_DEPS} LINKS ${arg_LINKS} SOURCES ${arg_SOURCES})
  if(arg_MUTANTS)
    keel_add_library(${name} _mutants DEPS ${arg_DEPS} LINKS ${arg_LINKS} SOURCES ${arg_SOURCES})
  endif()
endfunction()

function(keel_program name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "MUTANTS" "" "SOURCES;DEPS;LINKS")
  set(suffix "")
  if(arg_MUTANTS)
    set(suffix _mutants)
  endif()
  keel_flavoured(deps "${suffix}" ${arg_DEPS})
  add_executable(${name} ${arg_SOURCES})
  keel_group_sources(${name} ${arg_SOURCES})
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${deps} ${arg_LINKS} Threads::Threads)
  if("GTest::gtest" IN_LIST arg_LINKS)
    # Optimising takes two thirds of the compiler's time, and the bodies of tests run only once.
    target_compile_options(${name} PRIVATE -O0)
  endif()
  keel_use_pch(${name})
  if(arg_MUTANTS)
    set_target_properties(${name} PROPERTIES EXCLUDE_FROM_ALL TRUE)
  endif()
endfunction()

# Registers a program of this build with ctest. The target `checks` builds all such programs. The
# tests in Python belong to pytest instead.
function(keel_check name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "COMMAND;LABELS")
  add_test(NAME ${name} COMMAND ${arg_COMMAND} WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  list(GET arg_COMMAND 0 program)
  add_dependencies(checks ${program})
  # The limit only ends a test that hangs, so even a slow and busy machine must stay far below it.
  set(timeout_s 1200)
  if(KEEL_SANITIZE)
    set(timeout_s 3600)
  endif()
  # If a sanitizer finds an error, the test must end and print its location.
  set(environment
    ASAN_OPTIONS=detect_stack_use_after_return=1
    UBSAN_OPTIONS=print_stacktrace=1
    TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1)
  set_tests_properties(${name} PROPERTIES
    LABELS "${arg_LABELS}" TIMEOUT ${timeout_s} ENVIRONMENT "${environment}")
endfunction()

# Adds a program of unit tests. Its files are named *_test.cc.
function(keel_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "OWN_MAIN" "" "SOURCES;DEPS;LINKS")
  if(NOT arg_SOURCES)
    keel_find_sources(arg_SOURCES *_test.cc)
  endif()
  set(framework GTest::gmock GTest::gtest)
  if(NOT arg_OWN_MAIN)
    list(APPEND framework GTest::gtest_main)
  endif()
  keel_program(${name} SOURCES ${arg_SOURCES} DEPS ${arg_DEPS} LINKS ${arg_LINKS} ${framework})
  keel_check(${name} COMMAND ${name} LABELS unit)
endfunction()

# Links jemalloc, the allocator of production. Messages are allocated on one thread and freed on
# another, which is slow with glibc's allocator. Sanitizers have their own allocator.
function(keel_link_allocator name)
  if(KEEL_SANITIZE OR KEEL_FUZZ)
    return()
  endif()
  find_library(KEEL_JEMALLOC jemalloc REQUIRED)
  target_link_libraries(${name} PRIVATE ${KEEL_JEMALLOC})
endfunction()

# Adds a libFuzzer program fuzz_<name>. In the preset `fuzz`, the target `fuzzers` builds all of them.
# In the preset `asan-ubsan`, the target `fuzz_inputs` builds those that have fixed inputs in
# corpus/<name>, and the test fuzz_inputs_<name> runs each input once.
function(keel_fuzzer name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;DEPS;LINKS")
  file(GLOB inputs CONFIGURE_DEPENDS corpus/${name}/*)
  if(KEEL_FUZZ)
    set(group fuzzers)
  elseif(inputs AND KEEL_SANITIZE MATCHES "address" AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    set(group fuzz_inputs)
    keel_check(fuzz_inputs_${name} COMMAND fuzz_${name} ${inputs} LABELS unit)
  else()
    return()
  endif()
  keel_program(fuzz_${name} SOURCES ${arg_SOURCES} DEPS ${arg_DEPS} LINKS ${arg_LINKS})
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
  if(NOT TARGET ${group})
    add_custom_target(${group})
  endif()
  add_dependencies(${group} fuzz_${name})
endfunction()
