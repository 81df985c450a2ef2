# The transport between members, on sockets.
keel_library(peer DEPS base peer_api node net server_log MUTANTS)
