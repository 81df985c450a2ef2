# Implements ./run bench. The benchmarks are in tests/bench. Sourced by ./run.

help_bench() {
  cat <<'HELP'
Usage: ./run bench --NAME [FLAGS]       `./run bench --NAME --flags` describes it and its flags

These compare Keel with the current etcd, or with the programs after --peer, such as another keeld:
  --apps        The main benchmark: the loads of applications, through etcd's Go client; plain,
                with TLS and a user, with slow syncs, and with distant members.
  --restart     Memory after loading many keys, the time to restart, and failover after kill -9.
  --data        A million keys of 1 KB: puts, bytes written, counts, lists and long reads.
  --scenarios   10,000 watchers, 100,000 leases and ten million keys.
  --aged        Queues, locks, events and watchers in a store that has deleted much.
  --partitions  Failover from a leader that is frozen or cut off, libkeel's longest wait, and
                needless elections under load, jitter and slow syncs. It needs root.
  --reconnect   Recovery from forgotten connections, blackouts and DNS failures. It needs root.

These measure Keel under faults and attacks, and the costs of its features:
  --faults      The outage and the latency of puts when a member is frozen, killed, full or late.
  --follower    The cost of a follower that is dead, stopped, or has a stuck disk.
  --overload    More requests than the cluster can serve, and one greedy client beside others.
  --hostile     A member's memory and latency while many connections abuse HTTP/2.
  --costs       Another user's latency beside the most expensive request of each method.
  --security    The cost of TLS, auth, the audit log and encryption, and logins beside etcd.
  --encryption  Only the cost of encryption at rest.
  --backup      Saving, verifying and restoring beside Debian's etcdctl, and puts during a save.
  --backup --s3 With SeaweedFS: puts beside the archive, writes lost in a disaster, requests, and
                the rates and the memory of backups and restores. It needs micromamba.
  --sdk         The CPU time and the rate of libkeel's puts, with and without a session.
  --clients     The libraries for Python, Go and Java beside python-etcd3, clientv3 and jetcd.
  --parts       The Raft core, the log and the store alone; --benchmark_filter=REGEX selects.
HELP
}

command_bench() {
  [[ "${1:-}" == --* ]] || die_usage "bench: name a benchmark, such as --apps"
  local name="${1#--}"
  shift
  local -a script=("tests/bench/${name}_bench.py") programs=(keeld) packages=()
  case "${name}" in
    apps) programs+=(slow-syncs) ;;
    aged | faults | costs | hostile) ;;
    restart | data | scenarios) programs+=(data-load) ;;
    partitions)
      programs+=(steady-client slow-syncs)
      packages+=(chaos)
      ;;
    reconnect) packages+=(chaos) ;;
    follower | overload | security | encryption)
      script=(tests/bench/load_bench.py "${name}")
      programs+=(data-load keel-chaos)
      ;;
    backup)
      programs+=(keelctl client-bench)
      if [[ "${1:-}" == --s3 ]]; then script=(tests/bench/s3_bench.py); shift; else packages+=(peers); fi
      ;;
    clients) packages+=(clients) ;;
    sdk) programs+=(client-bench) ;;
    parts) bench_parts "$@"; return ;;
    *) die_usage "bench: unknown benchmark '--${name}'" ;;
  esac
  if [[ " $* " != *" --flags "* ]]; then
    build release "${programs[@]}"
    ensure_packages "${packages[@]}"
  fi
  ensure_packages conformance
  exec_program /usr/bin/python3 -B "${script[@]}" "$@"
}

bench_parts() {
  build release benchmarks
  local program
  for program in build/bin/bench_*; do
    say "${program}"
    (exec_program "${program}" "$@")
  done
}
