# Implements ./run chaos. Sourced by ./run.

help_chaos() {
  cat <<'HELP'
Usage: ./run chaos [FLAGS]
       ./run chaos --porcupine [DIR]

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

With --porcupine it starts no cluster. Instead, the checker Porcupine judges the counters, tables
and queues of the last run, or of the one in DIR. That needs Go.

Exit codes: 0 no anomaly, 1 an anomaly or an unknown verdict, 2 invalid command line, 3 the run
itself failed, 130 it was interrupted.
HELP
}

judge_with_porcupine() {
  command -v go >/dev/null || ensure_packages go
  (cd jepsen/porcupine && GOWORK=off go build -buildvcs=false -o "${KEEL_ROOT}/build/bin/keel-porcupine" .)
  exec build/bin/keel-porcupine "${1:-build/chaos}"
}

command_chaos() {
  if [[ "${1:-}" == --porcupine ]]; then judge_with_porcupine "${@:2}"; fi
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
