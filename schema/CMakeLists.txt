# Layer 1: JSON values, keys as a tree, and JSON Schema. keeld and keelctl share them.
find_library(KEEL_RE2 re2 REQUIRED)
keel_library(schema DEPS base LINKS ${KEEL_RE2} MUTANTS)
