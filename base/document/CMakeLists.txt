# JSON and YAML values, and keys as a tree. keeld and keelctl share them.
find_library(KEEL_LIBYAML yaml REQUIRED)
keel_library(document DEPS base LINKS ${KEEL_LIBYAML} MUTANTS)
