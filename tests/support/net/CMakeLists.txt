# A channel that calls services in memory, without sockets.
keel_library(local_channel DEPS net)
