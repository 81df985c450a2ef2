# This library writes the report about a run as a single HTML file. The style, the script and the
# chart library are compiled in, so that the program needs no other file and the page no network.
keel_optimise_little()
set(KEEL_D3 /usr/share/javascript/d3/d3.min.js CACHE FILEPATH "D3 3.5, from the package libjs-d3")
set(assets ${CMAKE_CURRENT_SOURCE_DIR}/assets)
set(styles ${PROJECT_SOURCE_DIR}/server/console/pages/base.css ${assets}/report.css)
set(scripts ${assets}/d3_license.js ${KEEL_D3} ${assets}/timeline.js)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/assets.cc)
add_custom_command(
  OUTPUT ${embedded}
  COMMAND ${CMAKE_COMMAND} "-DStyle=${styles}" "-DScript=${scripts}" -DOUTPUT=${embedded}
          -P ${assets}/embed.cmake
  DEPENDS ${styles} ${scripts} ${assets}/embed.cmake
  COMMENT "Embedding the report's files"
  VERBATIM)
add_library(jepsen_report_assets STATIC ${embedded})
target_include_directories(jepsen_report_assets PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(jepsen_report_assets PRIVATE -w)

keel_library(jepsen_report DEPS jepsen_checker jepsen_history base LINKS jepsen_report_assets)
