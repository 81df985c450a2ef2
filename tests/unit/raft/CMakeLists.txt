keel_without_exceptions()

# Tests that need whole cores use the test cluster of tests/support.
keel_test(raft_test DEPS raft raft_support)

# Extracts the example program from raft/README.md, then compiles and runs it.
set(readme ${PROJECT_SOURCE_DIR}/raft/README.md)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${readme})
file(READ ${readme} text)
string(FIND "${text}" "<!-- example: three_cores -->\n```cpp\n" begin)
if(begin EQUAL -1)
  message(FATAL_ERROR "raft/README.md has lost its example")
endif()
string(SUBSTRING "${text}" ${begin} -1 text)
string(FIND "${text}" "#include" begin)
string(FIND "${text}" "\n```\n" end)
math(EXPR length "${end} - ${begin} + 1")
string(SUBSTRING "${text}" ${begin} ${length} text)
file(CONFIGURE OUTPUT raft_readme_example.cc CONTENT "${text}" @ONLY)
keel_program(raft_readme_example SOURCES ${CMAKE_CURRENT_BINARY_DIR}/raft_readme_example.cc
             DEPS raft)
keel_check(raft_readme_example COMMAND raft_readme_example LABELS unit)
