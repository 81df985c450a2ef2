# KeelConfig.cmake includes this file, if it is installed. It defines the target Keel::archive.
find_library(Keel_LEVELDB leveldb)
find_library(Keel_ZSTD zstd)
find_library(Keel_CURL curl)
find_library(Keel_PUGIXML pugixml)
get_target_property(Keel_LINKS Keel::keel INTERFACE_LINK_LIBRARIES)
get_target_property(Keel_INCLUDES Keel::keel INTERFACE_INCLUDE_DIRECTORIES)
list(REMOVE_ITEM Keel_LINKS protobuf::libprotobuf-lite)
add_library(Keel::archive STATIC IMPORTED)
set_target_properties(Keel::archive PROPERTIES
  IMPORTED_LOCATION "${CMAKE_CURRENT_LIST_DIR}/../../libkeel_archive.a"
  INTERFACE_INCLUDE_DIRECTORIES "${Keel_INCLUDES}"
  INTERFACE_COMPILE_FEATURES cxx_std_20
  INTERFACE_ONLY_ONE_KEEL_LIBRARY Keel::archive
  INTERFACE_LINK_LIBRARIES "protobuf::libprotobuf;${Keel_LINKS};${Keel_LEVELDB};${Keel_ZSTD};${Keel_CURL};${Keel_PUGIXML};OpenSSL::Crypto")
