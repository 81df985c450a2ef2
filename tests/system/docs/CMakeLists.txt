# Tests of the documentation. docs_pages runs its commands, and needs root for its namespaces.
keel_check(docs_pages LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/pages_suite.py
                   --server $<TARGET_FILE:keeld>)
keel_check(docs_site LABELS conformance
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/site_test.py
                   --server $<TARGET_FILE:keeld>)
