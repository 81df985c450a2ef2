# Layer 1: JSON and YAML values, keys as a tree, and JSON Schema. keeld and keelctl share them.
find_library(KEEL_RE2 re2 REQUIRED)
find_library(KEEL_LIBYAML yaml REQUIRED)
keel_library(schema DEPS base LINKS ${KEEL_RE2} ${KEEL_LIBYAML} MUTANTS)
