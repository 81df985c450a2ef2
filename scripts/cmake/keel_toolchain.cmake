# Sets how every file of Keel is compiled and linked: the language, the warnings, the sanitizers,
# the compiler cache and the linker. The presets choose the values of the options below.

set(KEEL_SANITIZE "" CACHE STRING "Sanitizers for the whole build, in the syntax of -fsanitize")
option(KEEL_PCH "Compile the standard library's headers only once" OFF)
set(KEEL_UNITY 0 CACHE STRING "Number of source files that the compiler reads as one; 0: each file alone")
option(KEEL_LINE_NUMBERS "Put line numbers into optimised programs, for debuggers and profilers" OFF)
option(KEEL_FUZZ "Build the libFuzzer programs (clang only)" OFF)

# -- Language ------------------------------------------------------------------------------------
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "Kind of build" FORCE)
endif()
# Assertions in libraries stay on in every build, as our own checks do. Line numbers take a tenth of
# a build's time. Reports of sanitizers need them; other builds have them only with
# -DKEEL_LINE_NUMBERS=ON.
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2")
if(KEEL_SANITIZE)
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O1")  # builds faster, and reports show more frames
endif()
if(KEEL_LINE_NUMBERS OR KEEL_SANITIZE)
  add_compile_options(-g1)
endif()
set(CMAKE_CXX_FLAGS_DEBUG "-Og -g")
# keelctl, keel-sandbox and keel-jepsen mostly wait for the network, and their heavy work is in the
# libraries below them. So their own folders call this, which saves a quarter of the compiler's time.
# Since g++ 13, headers that were compiled with -O2 do not fit such files.
macro(keel_optimise_little)
  add_compile_options(-Og)
  set(KEEL_PCH_NAME keel_pch_tools)
endmacro()
# Only Asio, the reader of TOML and libkeel use exceptions. Folders that need none of these call this.
# The compiler then leaves out the clean-up for exceptions, which shortens the build. A folder
# whose templates must throw for others, as those of the JSON library do for libkeel, must not call it:
# the linker keeps only one copy of each.
macro(keel_without_exceptions)
  add_compile_options(-fno-exceptions)
  set(KEEL_PCH_NAME keel_pch_no_exceptions)
endmacro()
add_compile_definitions(_GLIBCXX_ASSERTIONS)

find_package(Threads REQUIRED)

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # By default g++ collects garbage from the first megabytes on and frees almost nothing, which
  # takes a tenth of its time.
  add_compile_options("SHELL:--param ggc-min-heapsize=524288")
  # These two passes take time and make the programs no faster.
  add_compile_options(-fno-schedule-insns2 -fno-ipa-icf)
endif()

# -- Hardening, as in Debian's packages -----------------------------------------------------------
add_compile_options(-fstack-protector-strong -fstack-clash-protection)
add_link_options(LINKER:-z,relro,-z,now)
if(NOT KEEL_SANITIZE)
  # Sanitizers make the same checks, and do not see through the fortified functions.
  add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
endif()

# -- Warnings ------------------------------------------------------------------------------------
# They are no errors, so that a new compiler cannot stop a user's build. A stage of CI fails if its
# log has one (scripts/test.sh).
add_compile_options(
  -Wall -Wextra -Wpedantic
  -Wshadow -Wconversion -Wno-sign-conversion -Wold-style-cast -Wcast-align -Wformat=2
  -Wnon-virtual-dtor -Woverloaded-virtual -Wextra-semi -Wimplicit-fallthrough
  # Options structs are built with designated initialisers, and an omitted field keeps its default.
  -Wno-missing-field-initializers)

if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options(-Wthread-safety)
  if(KEEL_UNITY)
    add_compile_options(-Wno-shadow)  # it would compare the private names of different files
  endif()
else()
  # g++ 12 warns of impossible overlaps inside std::string (GCC bug 105651).
  add_compile_options(-Wno-restrict)
endif()

# -- Compiled headers: keel_pch.cmake ---------------------------------------------------------------
if(KEEL_PCH AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options("SHELL:-Xclang -fno-pch-timestamp")  # ccache needs this
elseif(KEEL_PCH)
  # With this option ccache can tell from the preprocessed file which compiled header was used.
  add_compile_options(-fpch-preprocess)
  # With compiled headers g++ 12 treats system headers as ours, and warns of impossible errors
  # inside std::string.
  add_compile_options(-Wno-array-bounds -Wno-stringop-overread -Wno-stringop-overflow)
endif()

# -- Determinism: a binary does not depend on the directory in which it was built
# -------------------
add_compile_options(-ffile-prefix-map=${CMAKE_SOURCE_DIR}=.)

# -- Sanitizers: an error ends the program; there are no suppressions -----------------------------
if(KEEL_SANITIZE)
  add_compile_options(-fsanitize=${KEEL_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${KEEL_SANITIZE})
  if(KEEL_SANITIZE MATCHES "thread")
    # TSan does not support fences, and g++ warns of them. Asio uses them only next to mutexes,
    # which TSan supports.
    add_compile_definitions(BOOST_ASIO_DISABLE_FENCED_BLOCK)
    # With the first macro, Protobuf's headers add fields to a map that Debian's library does not
    # have, and its first use crashes. The second one tells libstdc++ about TSan instead.
    add_compile_options(-U__SANITIZE_THREAD__ -D_GLIBCXX_TSAN=1)
  endif()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND KEEL_SANITIZE MATCHES "address" AND NOT KEEL_FUZZ)
    # Inline checks of every pointer take two fifths of the compiler's time. The address sanitizer still
    # checks each access, by a call; only the fuzzers also check its alignment and type.
    add_compile_options("SHELL:-mllvm -asan-instrumentation-with-call-threshold=0"
                        -fno-sanitize=null,alignment,vptr,object-size)
  endif()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    # clang 14 cannot compile coroutines with its check of function pointers. Folders that have
    # coroutines add this option.
    set(KEEL_COROUTINE_OPTIONS -fno-sanitize=function)
  else()
    # In instrumented code g++ wrongly warns of uninitialised variables.
    add_compile_options(-Wno-maybe-uninitialized)
  endif()
endif()
if(KEEL_FUZZ)
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    message(FATAL_ERROR "The fuzzers need clang++: use the preset `fuzz`.")
  endif()
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# -- Speed of the build: a compiler cache and a fast linker, if they are installed -----------------
find_program(KEEL_CCACHE ccache)
if(KEEL_CCACHE AND NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  # ccache runs with its default settings. If clones shared its cache, it would rewrite paths, and
  # binaries would differ.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${KEEL_CCACHE})
  if(KEEL_PCH)
    # ccache stores compiled headers only with these settings, which say that they contain no macros
    # of ours and no time of day.
    list(PREPEND CMAKE_CXX_COMPILER_LAUNCHER
         ${CMAKE_COMMAND} -E env CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_DEPEND=1 CCACHE_INODECACHE=1
         GLIBC_TUNABLES=glibc.malloc.hugetlb=1)  # huge pages make the compiler faster
  endif()
endif()

find_program(KEEL_MOLD mold)
find_program(KEEL_LLD ld.lld)
if(KEEL_MOLD AND NOT KEEL_SANITIZE)
  # With separate-code, the data starts on a page of its own. Without it, a program of mold 1.10 cannot
  # be loaded if its code ends within the last bytes of a page ("cannot apply additional memory
  # protection after relocation").
  add_link_options(-fuse-ld=mold LINKER:-z,separate-code)
  if(CMAKE_CROSSCOMPILING)
    # A cross compiler does not look for mold in PATH.
    cmake_path(GET KEEL_MOLD PARENT_PATH mold_directory)
    add_link_options(-B${mold_directory})
  endif()
  # The linker takes the first copy of each inline function. The objects of a test are not optimised,
  # so the libraries come first, which mold allows. Otherwise node_test takes 57 s of CPU time
  # instead of 36, and optimising the tests would double the time to compile them.
  set(CMAKE_CXX_LINK_EXECUTABLE
      "<CMAKE_CXX_COMPILER> <FLAGS> <CMAKE_CXX_LINK_FLAGS> <LINK_FLAGS> <LINK_LIBRARIES> <OBJECTS> -o <TARGET>")
elseif(KEEL_LLD)
  add_link_options(-fuse-ld=lld)
endif()
