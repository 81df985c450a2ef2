# The continuous archive of a node, without threads and flags.
keel_library(archiver DEPS base backup node MUTANTS)
