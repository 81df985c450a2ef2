# Implements ./run conformance, which tests etcd's clients. Sourced by ./run.

command_conformance() {
  local current=0
  local -a clients=()
  while (($#)); do
    case "$1" in
      --current) current=1; shift ;;
      --only) clients+=(--only "$(value_of "$@")"); shift 2 ;;
      *) die_usage "conformance: unknown option '$1'" ;;
    esac
  done
  if ((current)); then
    conformance_current "${clients[@]}"
  else
    ((${#clients[@]} == 0)) || die_usage "conformance: --only goes with --current"
    conformance_pinned
  fi
}

# Tests Debian's releases of the clients, and the one from npm that package.json names.
conformance_pinned() {
  build release keeld keelctl
  ensure_packages conformance
  ctest --preset release --tests-regex '^conformance_'
}

# Tests the newest release of every client, from the registries configured for the tools of its
# language.
conformance_current() {
  build release keeld keelctl
  ensure_packages conformance current
  if (($# == 0)) || [[ " $* " == *" patroni "* ]]; then ensure_packages patroni; fi
  /usr/bin/python3 tests/conformance/current.py --server build/bin/keeld "$@"
}
