# The folders of the server that are libraries of their own, lowest layer first.
keel_without_exceptions()
foreach(folder node auth console log metrics peer storage/encryption backup api etcd_import)
  add_subdirectory(${folder})
endforeach()

# The program keeld, which has the other folders too.
find_library(KEEL_GFLAGS gflags REQUIRED)
keel_find_sources(sources *.cc)
file(GLOB rehearsal RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS backup/rehearsal/*.cc)
list(REMOVE_ITEM sources main.cc)
keel_library(keeld_parts SOURCES ${rehearsal} ${sources}
             DEPS base document base_fs net backup backup_s3 encryption node archiver restore peer server_api
                  server_log metrics console etcd_restore
             LINKS ${KEEL_GFLAGS} MUTANTS)
keel_program(keeld SOURCES main.cc DEPS keeld_parts)
keel_link_allocator(keeld)
target_compile_definitions(keeld_parts PUBLIC KEEL_VERSION="${PROJECT_VERSION}")

# The same server with known bugs (base/mutant_list.h). An environment variable activates one of them,
# and the chaos tool must find it.
keel_program(keeld-mutants SOURCES main.cc DEPS keeld_parts MUTANTS)
keel_link_allocator(keeld-mutants)
target_compile_definitions(keeld_parts_mutants PUBLIC KEEL_VERSION="${PROJECT_VERSION}")
