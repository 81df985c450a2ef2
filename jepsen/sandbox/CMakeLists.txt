# keel-sandbox runs a cluster for the user's own program, and breaks it on command.
keel_optimise_little()

# The members load this library, whichever sanitizer they have. It is compiled into keel-sandbox.
add_library(slow_sync MODULE slow_sync.cc)
target_include_directories(slow_sync PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(slow_sync PRIVATE -fno-sanitize=all)
target_link_options(slow_sync PRIVATE -fno-sanitize=all -s LINKER:--as-needed)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/assets.cc)
add_custom_command(
  OUTPUT ${embedded}
  COMMAND ${CMAKE_COMMAND} -DLIBRARY=$<TARGET_FILE:slow_sync> -DOUTPUT=${embedded}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS slow_sync embed.cmake
  COMMENT "Embedding the sandbox's library"
  VERBATIM)
add_library(jepsen_sandbox_assets STATIC ${embedded})
target_compile_options(jepsen_sandbox_assets PRIVATE -w)

add_subdirectory(explore)
keel_library(jepsen_sandbox DEPS jepsen_cluster base base_process net LINKS jepsen_sandbox_assets
             EXCLUDE main.cc slow_sync.cc)
keel_program(keel-sandbox SOURCES main.cc DEPS jepsen_sandbox jepsen_explore tool_flags)
