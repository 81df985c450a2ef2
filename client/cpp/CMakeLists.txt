# libkeel, the C++ SDK. It depends only on base, api and net. Its public headers are
# in include/keel, and include nothing from core/ or live/.
file(GLOB sources CONFIGURE_DEPENDS *.cc core/*.cc)
file(GLOB live_sources CONFIGURE_DEPENDS live/*.cc)
keel_library(keel_client DEPS base net api releases SOURCES ${sources} ${live_sources})
# Only live config and services need the JSON library, which takes long to compile.
set_source_files_properties(${live_sources} PROPERTIES UNITY_GROUP live)
# tests/system/clients links copies of these files with planted bugs in their place.
set_source_files_properties(core/calls.cc core/watch_state.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_include_directories(keel_client PUBLIC include)
target_compile_definitions(keel_client PRIVATE KEEL_VERSION="${PROJECT_VERSION}")

# The component `sdk` installs one static library with all code of libkeel, the headers below
# include/keel, a CMake package and a pkg-config file:
#   cmake --build build --target keel && cmake --install build --component sdk --prefix /usr/local
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)
set(keel_parts keel_client releases net net_tls base api grpc_api)
list(TRANSFORM keel_parts REPLACE "(.+)" "$<TARGET_OBJECTS:\\1>" OUTPUT_VARIABLE objects)
add_library(keel STATIC ${objects})
set_target_properties(keel PROPERTIES LINKER_LANGUAGE CXX)

install(TARGETS keel ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT sdk)
configure_file(install_headers.cmake.in install_headers.cmake @ONLY)
install(SCRIPT ${CMAKE_CURRENT_BINARY_DIR}/install_headers.cmake COMPONENT sdk)

set(package ${CMAKE_INSTALL_LIBDIR}/cmake/Keel)
configure_package_config_file(KeelConfig.cmake.in ${CMAKE_CURRENT_BINARY_DIR}/KeelConfig.cmake
  INSTALL_DESTINATION ${package} PATH_VARS CMAKE_INSTALL_INCLUDEDIR CMAKE_INSTALL_LIBDIR)
# Before version 1.0, a new minor version may change the API.
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/KeelConfigVersion.cmake
                                 COMPATIBILITY SameMinorVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/KeelConfig.cmake
              ${CMAKE_CURRENT_BINARY_DIR}/KeelConfigVersion.cmake
        DESTINATION ${package} COMPONENT sdk)
file(RELATIVE_PATH keel_pc_to_prefix /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
configure_file(keel.pc.in ${CMAKE_CURRENT_BINARY_DIR}/keel.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/keel.pc
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT sdk)
