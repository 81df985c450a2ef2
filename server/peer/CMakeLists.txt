# Layer 3: the transport between members, on sockets.
keel_library(peer DEPS base peer_api node net observe MUTANTS)
