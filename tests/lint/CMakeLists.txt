# The rules that every file of the tree must follow, and tests which prove that each rule can fail.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(python ${Python3_EXECUTABLE} -B)

keel_check(include_layers_test LABELS lint
           COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/house_rules.py)
keel_check(guarantees_test LABELS lint
           COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/guarantees_test.py)
keel_check(house_rules_test LABELS lint
           COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/house_rules_test.py)
keel_check(version_test LABELS lint
           COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/version_test.py)
keel_check(run_help_test LABELS lint
           COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/run_help_test.py)
keel_check(run_packages_test LABELS lint
           COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/run_packages_test.py)
