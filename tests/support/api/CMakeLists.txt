# api_support runs simulated members that serve the client API, and clients that call them.
keel_library(api_support DEPS server_api local_channel node_support)
