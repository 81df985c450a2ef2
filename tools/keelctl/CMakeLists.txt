# keelctl, the command line. Its code is a library, so that tests can use it.
keel_optimise_little()
find_library(KEEL_TOML tomlplusplus REQUIRED)
find_path(KEEL_PQ_HEADERS libpq-fe.h PATH_SUFFIXES postgresql pgsql REQUIRED)
find_library(KEEL_PQ pq REQUIRED)
keel_library(keelctl_lib LINKS ${KEEL_TOML} ${KEEL_PQ}
             DEPS keel_client document net api kv base_fs base_process backup backup_s3 restore etcd_restore
                  auth console net_services
             EXCLUDE main.cc)
target_include_directories(keelctl_lib SYSTEM PRIVATE ${KEEL_PQ_HEADERS})
target_compile_definitions(keelctl_lib PRIVATE KEEL_VERSION="${PROJECT_VERSION}")
# `cluster init` installs the same unit as the packages.
file(READ ${PROJECT_SOURCE_DIR}/deploy/keeld.service keeld_unit)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/deploy/keeld.service)
configure_file(setup/keeld_unit.h.in ${PROJECT_BINARY_DIR}/generated/tools/keelctl/setup/keeld_unit.h @ONLY)
# Commands register themselves, and nothing refers to their files, so the linker must keep them all.
add_library(keelctl_commands INTERFACE)
target_link_libraries(keelctl_commands INTERFACE "$<LINK_LIBRARY:WHOLE_ARCHIVE,keelctl_lib>")
keel_program(keelctl SOURCES main.cc DEPS keelctl_commands)
