# Finds Protobuf, for the build of libkeel and for find_package(Keel). Sets Keel_PROTOBUF to the targets that libkeel links.
#
# Since version 22, Protobuf needs Abseil. Protobuf's own package says so, but Debian 12 lacks that package, and CMake's module
# does not know Abseil. A Protobuf that is only on the PATH, such as Anaconda's, is not the one that the program uses.
if(NOT TARGET protobuf::libprotobuf-lite)
  find_package(Protobuf CONFIG QUIET NO_SYSTEM_ENVIRONMENT_PATH)
endif()
if(NOT TARGET protobuf::libprotobuf-lite)
  find_package(Protobuf MODULE REQUIRED)
endif()
set(Keel_PROTOBUF protobuf::libprotobuf-lite)

# The program may have called the module before.
get_target_property(Keel_PROTOBUF_TYPE protobuf::libprotobuf-lite TYPE)
if(Keel_PROTOBUF_TYPE STREQUAL UNKNOWN_LIBRARY AND Protobuf_VERSION VERSION_GREATER_EQUAL 4.22)
  find_package(absl CONFIG REQUIRED)
  list(APPEND Keel_PROTOBUF absl::absl_check absl::absl_log absl::cord absl::flat_hash_map absl::status absl::synchronization)
endif()
