# The folders of the server, lowest layer first.
foreach(folder auth observe node backup/archiver backup/restore peer api admin console)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()

# Layer 5: the program keeld, which combines the layers below.
find_library(KEEL_GFLAGS gflags REQUIRED)
file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS
     *.cc backup/*.cc bootstrap/*.cc config/*.cc disk/*.cc monitoring/*.cc ports/*.cc
     settings/*.cc space/*.cc start/*.cc telemetry/*.cc threads/*.cc)
list(REMOVE_ITEM sources main.cc)
keel_library(keeld_parts SOURCES ${sources}
             DEPS base base_fs net backup backup_s3 encryption node archiver restore peer server_api admin console
                  observe otlp_api schema
             LINKS ${KEEL_GFLAGS} MUTANTS)
keel_program(keeld SOURCES main.cc DEPS keeld_parts)
keel_link_allocator(keeld)
target_compile_definitions(keeld_parts PUBLIC KEEL_VERSION="${PROJECT_VERSION}")

# The same server with known bugs (base/mutant_list.h). An environment variable activates one of them,
# and the chaos tool must find it.
keel_program(keeld-mutants SOURCES main.cc DEPS keeld_parts MUTANTS)
keel_link_allocator(keeld-mutants)
target_compile_definitions(keeld_parts_mutants PUBLIC KEEL_VERSION="${PROJECT_VERSION}")
