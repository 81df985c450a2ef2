# Layer 3: the files of the web console, which are compiled into keeld.
file(GLOB pages CONFIGURE_DEPENDS pages/*)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/embedded_files.cc)
add_custom_command(
  OUTPUT ${embedded}
  COMMAND ${CMAKE_COMMAND} -DFOLDER=${CMAKE_CURRENT_SOURCE_DIR}/pages -DOUTPUT=${embedded}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS ${pages} embed.cmake
  COMMENT "Embedding the console's files"
  VERBATIM)
add_library(console_files STATIC ${embedded})
target_include_directories(console_files PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(console_files PRIVATE -w)

keel_library(console DEPS net LINKS console_files MUTANTS)
