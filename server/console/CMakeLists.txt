# The files of the web console, which are compiled into keeld and keelctl.
file(GLOB pages CONFIGURE_DEPENDS pages/*)
# The editor is CodeMirror 5. The console serves its files under their own names.
find_path(KEEL_CODEMIRROR lib/codemirror.js PATHS /usr/share/javascript/codemirror NO_DEFAULT_PATH)
if(NOT KEEL_CODEMIRROR)
  message(FATAL_ERROR "CodeMirror is missing: install libjs-codemirror, or name the folder of "
                      "CodeMirror 5 with -DKEEL_CODEMIRROR=FOLDER")
endif()
set(editor lib/codemirror.js lib/codemirror.css mode/javascript/javascript.js mode/yaml/yaml.js)
list(TRANSFORM editor PREPEND ${KEEL_CODEMIRROR}/)
set(files ${pages} ${editor})
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/embedded_files.cc)
add_custom_command(
  OUTPUT ${embedded}
  COMMAND ${CMAKE_COMMAND} "-DFILES=${files}" -DOUTPUT=${embedded}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS ${files} embed.cmake
  COMMENT "Embedding the console's files"
  VERBATIM)
add_library(console_files STATIC ${embedded})
target_include_directories(console_files PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(console_files PRIVATE -w)

keel_library(console DEPS net LINKS console_files MUTANTS)
