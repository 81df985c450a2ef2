# Implements ./run conformance, which tests etcd's clients. Sourced by ./run.

help_conformance() {
  cat <<'HELP'
Usage: ./run conformance [--current [--only CLIENT]...]

Tests three members with etcd's clients: those of Debian, and a pinned one from npm.

  --current      Test the newest clients, from the registries that `go env GOPROXY`, `pip config`
                 and `npm config` name. The run fails if a registry does not reply.
  --only CLIENT  Test only this client; repeat the option for more. The clients are go, etcdctl,
                 keelctl, grpcurl, node, etcd3, pyetcd, aetcd, etcd3-py, sslyze, patroni,
                 migration and takeover. The tests of other projects are kubernetes-etcd3,
                 kubernetes-cacher, etcd-common and etcd-e2e.
HELP
}

command_conformance() {
  local current=0
  local -a clients=()
  while (($#)); do
    case "$1" in
      --current) current=1; shift ;;
      --only) clients+=("$(value_of "$@")"); shift 2 ;;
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
  ensure_packages conformance shop
  run_pytest tests/system/conformance tests/system/keelctl
}

# Tests the newest release of every client, from the registries configured for the tools of its
# language.
conformance_current() {
  local client folder=tests/system/current
  local -a tests=()
  for client in "$@"; do
    case "${client}" in
      go | etcdctl | keelctl | node | etcd3 | pyetcd | aetcd | etcd3-py | migration | takeover)
        tests+=("${folder}/clients_test.py::test_${client/-/_}_passes") ;;
      grpcurl | sslyze | patroni) tests+=("${folder}/${client}_test.py") ;;
      kubernetes-etcd3 | kubernetes-cacher | etcd-common | etcd-e2e)
        tests+=("${folder}/upstream_test.py::test_only_the_listed_tests_fail[${client}]") ;;
      *) die_usage "conformance: unknown client '${client}'" ;;
    esac
  done
  build release keeld keelctl
  ensure_packages conformance current
  if (($# == 0)) || [[ " $* " == *" patroni "* ]]; then ensure_packages patroni; fi
  /usr/bin/python3 -m pytest --verbose "${tests[@]:-${folder}}"
}
