keel_library(orders_store SOURCES store.cc DEPS keel_client)
keel_program(orders SOURCES main.cc DEPS orders_store)
keel_optimise(orders_store -Og)
keel_optimise(orders -Og)
