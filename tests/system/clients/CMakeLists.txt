# The suite of all client libraries (README.md), and its driver for libkeel.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)

keel_library(client_driver_parts DEPS keel_client SOURCES cpp/keys.cc cpp/live.cc cpp/main.cc cpp/samples.cc cpp/tables.cc cpp/wire.cc)
# Optimising nlohmann's templates would take longer than all runs of the driver.
target_compile_options(client_driver_parts PRIVATE -O0)
set_target_properties(client_driver_parts PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
file(CONFIGURE OUTPUT empty.cc CONTENT "")
keel_program(client_driver SOURCES ${CMAKE_CURRENT_BINARY_DIR}/empty.cc DEPS client_driver_parts)

# The linker takes the changed file first, and then no longer needs the library's own.
function(keel_planted_driver bug source)
  set(copy ${CMAKE_CURRENT_BINARY_DIR}/${bug}.cc)
  add_custom_command(OUTPUT ${copy}
                     COMMAND ${KEEL_SYSTEM_PYTHON} -B -m tests.system.clients.planted cpp ${bug} ${copy}
                     WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
                     DEPENDS planted.py cpp/bugs.json ${PROJECT_SOURCE_DIR}/client/cpp/core/${source})
  keel_program(client_driver_${bug} SOURCES ${copy} DEPS client_driver_parts)
  set_target_properties(client_driver_${bug} PROPERTIES EXCLUDE_FROM_ALL TRUE)
endfunction()
keel_planted_driver(retry_without_session calls.cc)
keel_planted_driver(watch_resumes_late watch_state.cc)
