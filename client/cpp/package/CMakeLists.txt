# Keel::keel, the library for applications: position-independent code in one static library.
#
# A program may have its own versions of Boost and nlohmann, and its own copy of etcd's messages. So the library
# compiles its copies under other names, and its messages are "lite", which register no descriptors.
# The component `sdk` installs it with its headers, a CMake package and a pkg-config file.
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)
find_package(Boost 1.81 REQUIRED CONFIG)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL REQUIRED)
include(${CMAKE_CURRENT_SOURCE_DIR}/KeelProtobuf.cmake)
find_package(Threads REQUIRED)
find_package(ZLIB REQUIRED)
find_library(KEEL_NGHTTP2 nghttp2 REQUIRED)
find_library(KEEL_XXHASH xxhash REQUIRED)
cmake_path(SET root NORMALIZE ${CMAKE_CURRENT_SOURCE_DIR}/../../..)
set(out ${CMAKE_CURRENT_BINARY_DIR})

set(protos authpb/auth mvccpb/kv v3electionpb/v3election v3lockpb/v3lock
  etcdserverpb/auth etcdserverpb/cluster etcdserverpb/header etcdserverpb/kv etcdserverpb/lease
  etcdserverpb/maintenance etcdserverpb/watch keel/batch keel/errors keel/history keel/kv keel/session keel/tables)
list(TRANSFORM protos REPLACE ".+" "${out}/lite/api/\\0.pb.cc" OUTPUT_VARIABLE messages)
list(TRANSFORM protos REPLACE ".+" "${root}api/\\0.proto")
# That file only names the paths of the JSON gateway, and would need descriptors.
file(CONFIGURE OUTPUT lite/api/keel/http.pb.h CONTENT "")
add_custom_command(OUTPUT ${messages} DEPENDS ${protos}
  COMMAND protobuf::protoc --proto_path=${root} --cpp_out=lite:${out}/lite ${protos} VERBATIM)

add_library(keel STATIC ${messages})
add_library(Keel::keel ALIAS keel)
set_source_files_properties(${messages} PROPERTIES UNITY_GROUP messages)
foreach(folder base api/errors api/releases net net/http2 net/io net/rpc net/tls net/transport
               client/cpp client/cpp/core client/cpp/host client/cpp/live client/cpp/merging)
  file(GLOB files CONFIGURE_DEPENDS ${root}${folder}/*.cc)
  list(FILTER files EXCLUDE REGEX "/(batch_stream|common_templates|http1_session|http_client|[a-z_]*server[a-z_]*)[.]cc$")
  string(MAKE_C_IDENTIFIER ${folder} group)
  set_source_files_properties(${files} PROPERTIES UNITY_GROUP ${group})
  target_sources(keel PRIVATE ${files})
endforeach()
set_source_files_properties(${root}client/cpp/fields.cc PROPERTIES UNITY_GROUP client_cpp_live)
set_target_properties(keel PROPERTIES POSITION_INDEPENDENT_CODE ON UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
foreach(name boost boost_asio_detail_posix_thread_function boost_asio_signal_handler
             nlohmann api authpb etcdserverpb mvccpb v3electionpb v3lockpb)
  target_compile_definitions(keel PRIVATE ${name}=libkeel_${name})
endforeach()
# These parts of Boost compute the names of their headers, which would change too.
target_compile_definitions(keel PRIVATE BOOST_NO_USER_CONFIG BOOST_ASIO_DISABLE_BOOST_DATE_TIME)
target_compile_definitions(keel PRIVATE KEEL_VERSION="${PROJECT_VERSION}")
target_compile_features(keel PUBLIC cxx_std_20)
# An enclosing project's warnings are not meant for this code.
target_compile_options(keel PRIVATE -w)
target_include_directories(keel BEFORE PRIVATE ${root} ${root}client/cpp/include ${out}/lite)
target_include_directories(keel SYSTEM INTERFACE ${out}/include)
target_link_libraries(keel
  PUBLIC Threads::Threads
  PRIVATE Boost::headers nlohmann_json::nlohmann_json ${Keel_PROTOBUF} ${KEEL_NGHTTP2} ${KEEL_XXHASH} ZLIB::ZLIB OpenSSL::SSL ${CMAKE_DL_LIBS})

add_custom_target(keel_headers
  COMMAND ${CMAKE_COMMAND} -Droot=${root} -Dout=${out}/include -P ${CMAKE_CURRENT_SOURCE_DIR}/copy_headers.cmake)
add_dependencies(keel keel_headers)

set(package ${CMAKE_INSTALL_LIBDIR}/cmake/Keel)
configure_package_config_file(KeelConfig.cmake.in KeelConfig.cmake
  INSTALL_DESTINATION ${package} PATH_VARS CMAKE_INSTALL_INCLUDEDIR CMAKE_INSTALL_LIBDIR)
# Before version 1.0, a new minor version may change the API.
write_basic_package_version_file(KeelConfigVersion.cmake COMPATIBILITY SameMinorVersion)
file(RELATIVE_PATH keel_pc_to_prefix /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
configure_file(keel.pc.in keel.pc @ONLY)
# An enclosing project installs its own programs, and not the SDK.
set(sdk COMPONENT sdk)
if(NOT CMAKE_SOURCE_DIR STREQUAL "${root}client/cpp")
  list(APPEND sdk EXCLUDE_FROM_ALL)
endif()
install(TARGETS keel ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} ${sdk})
install(DIRECTORY ${out}/include/keel DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} ${sdk})
install(FILES ${out}/KeelConfig.cmake ${out}/KeelConfigVersion.cmake KeelProtobuf.cmake DESTINATION ${package} ${sdk})
install(FILES ${out}/keel.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig ${sdk})
