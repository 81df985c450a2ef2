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

These compare Keel with PostgreSQL:
  --shop        Orders, pages of orders and a task queue, through Keel's Go library, also in a store
                that has aged. It needs Go, and micromamba or an installed PostgreSQL.
  --shop --long About eight minutes with a million orders and separate clients: sustained writes,
                and reads from Go and Python. As root, also with little memory and a slow disk.

These measure Keel alone:
  --many        Up to 4,000 callers of one client in Go, C++ or Java, with merged and single calls.
  --costs       Another user's latency beside the most expensive request of each method.
  --backup      With SeaweedFS: puts beside the archive, writes lost in a disaster, requests, and
                the rates and the memory of backups and restores. It needs micromamba.
  --large       100 million keys of orders on a member with 4 GiB: everyday calls, a restart, a new
                member, and a snapshot that is saved and restored; with --leases, also many leases
                that are renewed and then expire. It needs root.
  --feed        The feed's lag under the shop's load; the export, import and copy of a million rows;
                and the disk while old orders are retired. It needs Go.
HELP
}

command_bench() {
  [[ "${1:-}" == --* ]] || die_usage "bench: name a benchmark, such as --apps"
  local name="${1#--}"
  shift
  if [[ "${name}" == shop && "${1:-}" == --long ]]; then
    name=shop_long
    shift
  fi
  local -a programs=(keeld) packages=()
  case "${name}" in
    apps) programs+=(slow-syncs) ;;
    aged | costs | many | shop) ;;
    shop_long) programs+=(slow-reads) ;;
    restart | data | scenarios) programs+=(data-load) ;;
    partitions)
      programs+=(steady-client slow-syncs)
      packages+=(chaos)
      ;;
    feed)
      programs+=(keelctl)
      packages+=(postgres)
      ;;
    backup | large) programs+=(keelctl data-load) ;;
    *) die_usage "bench: unknown benchmark '--${name}'" ;;
  esac
  if [[ " $* " != *" --flags "* ]]; then
    build release "${programs[@]}"
    ensure_packages "${packages[@]}"
  fi
  ensure_packages conformance
  exec_program /usr/bin/python3 -B -m "tests.bench.${name}_bench" "$@"
}
