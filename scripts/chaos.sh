# Implements ./run chaos. Sourced by ./run.

help_chaos() {
  cat <<'HELP'
Usage: ./run chaos [FLAGS]

Injects many faults at once into a cluster of real processes on this machine, and checks the replies
to its clients (docs/design/chaos.md). The histories and a report go to build/chaos/.

  --time S           Inject faults for S seconds.
  --once             Instead, end as soon as each fault has had an effect once.
  --nodes 3|5        Start this many members.
  --seed N           Choose the faults and the calls by this seed.
  --rate N           Make N calls a second.
  --value-bytes A-B  Write values of A to B bytes, and verify every byte that is read.
  --mutants          Put known bugs back into the servers, and report what found each.
  --target etcd      Test Debian's etcd in the same way.
  --flags            Build keel-jepsen and list all its flags, faults and workloads.

Exit codes: 0 no anomaly, 1 an anomaly or an unknown verdict, 2 invalid command line, 3 the run
itself failed, 130 it was interrupted.
HELP
}

command_chaos() {
  local -a out=(--out build/chaos)
  local argument
  local -a servers=(keeld keelctl)
  for argument in "$@"; do
    if [[ "${argument}" == --mutants ]]; then servers=(keeld-mutants); fi
    if [[ "${argument}" == --out || "${argument}" == --out=* ]]; then out=(); fi
  done
  build release "${servers[@]}" keel-jepsen >&2
  for argument in "$@"; do
    if [[ "${argument}" == etcd || "${argument}" == --target=etcd ]]; then
      ensure_packages conformance
    fi
  done
  exec_program build/bin/keel-jepsen "${out[@]}" "$@"
}
