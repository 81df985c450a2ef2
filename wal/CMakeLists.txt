# The log of one member on disk, and its vote. It depends only on base.
keel_without_exceptions()
keel_library(wal DEPS base MUTANTS)
