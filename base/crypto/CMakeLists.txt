# Hashes and ciphers, for backups, the encryption of the disk, and the set-up of hosts.
find_package(OpenSSL REQUIRED)
keel_library(base_crypto DEPS base LINKS OpenSSL::Crypto MUTANTS)
