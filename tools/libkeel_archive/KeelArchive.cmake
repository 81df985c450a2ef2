# KeelConfig.cmake includes this file, if it is installed. It defines the target Keel::archive.
find_library(Keel_LEVELDB leveldb)
find_library(Keel_ZSTD zstd)
find_library(Keel_CURL curl)
find_library(Keel_PUGIXML pugixml)
add_library(Keel::archive STATIC IMPORTED)
set_target_properties(Keel::archive PROPERTIES
  IMPORTED_LOCATION "${CMAKE_CURRENT_LIST_DIR}/../../libkeel_archive.a"
  INTERFACE_LINK_LIBRARIES "Keel::keel;${Keel_LEVELDB};${Keel_ZSTD};${Keel_CURL};${Keel_PUGIXML};OpenSSL::Crypto")
