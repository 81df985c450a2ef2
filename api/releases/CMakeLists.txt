# The keys and values of staged releases. keeld and libkeel share them.
find_package(OpenSSL REQUIRED)
keel_library(releases DEPS base LINKS OpenSSL::Crypto)
# Releases have no mutants, so the mutant builds use the same library.
add_library(releases_mutants ALIAS releases)
