# Layer 2: one complete member of the cluster, without sockets and threads.
keel_library(node WITH_SUBFOLDERS DEPS base peer_api raft wal kv MUTANTS)
