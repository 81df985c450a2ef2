# The gallery of bugs (docs/guides/common_bugs.md). The target `bugs` has all that its scripts need.
add_custom_target(bugs)
add_dependencies(bugs keeld keelctl keel-sandbox)

# Optimising would take longer than all runs of these programs. The compiled headers do not fit without it.
add_compile_options(-O0)
set(KEEL_PCH OFF)
foreach(bug blind_retry lost_update two_steps unfenced_lock)
  keel_program(bug_${bug} SOURCES ${bug}/main.cc DEPS keel_client)
  add_dependencies(bugs bug_${bug})
endforeach()
