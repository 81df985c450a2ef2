# Real members and keelctl with a light S3 server. The stage s3 of ./run test --full uses a real one.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
keel_check(s3_suite LABELS conformance HEAVY
           COMMAND ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/s3_suite.py
                   --server $<TARGET_FILE:keeld> --keelctl $<TARGET_FILE:keelctl>)
