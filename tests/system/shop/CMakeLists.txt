# Tests of the example shop, with real balancers, Prometheus and a browser.
find_program(KEEL_SYSTEM_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
set(suite ${KEEL_SYSTEM_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/shop_suite.py --server $<TARGET_FILE:keeld>)
keel_check(shop_haproxy LABELS conformance TIMEOUT 1800 COMMAND ${suite} --set haproxy)
keel_check(shop_nginx LABELS conformance COMMAND ${suite} --set nginx)
keel_check(shop_chaos LABELS conformance COMMAND ${suite} --set chaos)
keel_check(shop_haproxy_slow LABELS slow COMMAND ${suite} --set haproxy --slow)
keel_check(shop_chaos_slow LABELS slow TIMEOUT 1800 HEAVY COMMAND ${suite} --set chaos --slow)
