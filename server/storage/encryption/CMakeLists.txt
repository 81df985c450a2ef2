# Encryption of a member's log and store, as a FileSystem on top of another one.
keel_library(encryption DEPS base base_crypto base_process wal MUTANTS)
