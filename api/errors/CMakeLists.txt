# The kinds and the details of errors. keeld and libkeel share them.
keel_library(errors DEPS base)
# Errors have no mutants, so the mutant builds use the same library.
add_library(errors_mutants ALIAS errors)
