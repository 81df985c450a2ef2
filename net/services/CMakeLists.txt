# The services that every gRPC server has.
keel_library(net_services DEPS net api MUTANTS)
