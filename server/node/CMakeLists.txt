# One complete member of the cluster, without sockets and threads.
keel_library(node DEPS base peer_api raft wal kv MUTANTS)
