"""Measures three members under puts of 1 KB to random keys. The servers share one core, and the load has another.

  overload   more requests than the cluster can serve, and one greedy client beside others
  security   the cost of TLS, of auth, of the audit log and of encryption, and logins per second beside etcd
  encryption only the cost of encryption at rest
  follower   the cost of a follower that is dead, stopped, or has a stuck disk, and is far behind
"""

import argparse
import contextlib
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time

from tests.bench.data_side import build_etcd, parse_result
from tests.support.calls import rpc
from tests.support.cluster import Cluster, field
from tests.support.h2load import h2load
from tests.support.tls_cluster import TlsCluster
from tests.system.faults.many_clients_test import mebibytes, resident_bytes

CORES = sorted(os.sched_getaffinity(0))
SLOW_SYNC_OFFSET = 8  # of ShimControl::slow_sync_us
STUCK_SYNC_US = 3_600_000_000


def pinned(cluster):
    for member in cluster.members:
        member.runner = ["taskset", "-c", str(CORES[0])]
    return cluster


def start_load(member, streams=64, seconds=5, **flags):
    flags.update(mode="flood", keys=100_000, in_flight=streams, seconds=seconds)
    if member.cluster.scheme == "https":
        flags["certificates"] = member.cluster.authority.directory
    command = ["build/bin/data-load", f"--url={member.client_url}", *(f"--{name}={flags[name]}" for name in flags)]
    return subprocess.Popen(command, stdout=subprocess.PIPE)


def result_of(process):
    return parse_result(process.communicate(timeout=600)[0])


def load(member, **flags):
    return result_of(start_load(member, **flags))


def time_urgent_calls(member):
    """Returns the longer of the times that a delete and a compaction take, and the Raft term."""
    began = time.monotonic()
    header = rpc.DeleteRangeResponse.FromString(member.call("/etcdserverpb.KV/DeleteRange", field(1, b"bench/1"), 30)).header
    deleted = time.monotonic()
    member.call("/etcdserverpb.KV/Compact", rpc.CompactionRequest(revision=header.revision).SerializeToString(), 30)
    return max(deleted - began, time.monotonic() - deleted), header.raft_term


def sustain(options, streams):
    """Loads a new cluster, deletes and compacts meanwhile, prints a row and returns the puts per second."""
    with pinned(Cluster(options.server)) as cluster:
        leader = cluster.leader()
        process, urgent, peak_bytes = start_load(leader, streams=streams, seconds=options.seconds), [], 0
        end = time.monotonic() + options.seconds - 3
        while time.monotonic() < end:
            time.sleep(3)
            urgent.append(time_urgent_calls(leader))
            peak_bytes = max(peak_bytes, resident_bytes(leader))
        result = result_of(process)
    print(f"{8 * streams:11}{result.rate:9.0f}{result.p99_us / 1000:9.0f}{result.refused:9}{result.failed:8}"
          f"{urgent[-1][1] - urgent[0][1]:11}{mebibytes(peak_bytes):>10}{1000 * max(urgent)[0]:24.0f}", flush=True)
    return result.rate


def overload(options):
    print("outstanding   puts/s   p99 ms  refused  failed  elections    memory  slowest delete/compact ms")
    peak, *others = (sustain(options, streams) for streams in (128, 512, 2048))
    print(f"goodput, compared with saturation: {others[0] / peak:.2f} at 4 times, {others[1] / peak:.2f} at 16 times")
    flood(options)


def p99_ms_of_neighbours(options, streams, is_flooded):
    """Returns the p99 latency of ordinary clients. The load spans several LevelDB compactions, which dominate the p99."""
    with pinned(Cluster(options.server)) as cluster, contextlib.ExitStack() as stack:
        leader = cluster.leader()
        if is_flooded:
            hostile = stack.enter_context(start_load(leader, connections=1, streams=10_000, prefix="hostile/", seconds=60))
            stack.callback(hostile.kill)
            os.setpriority(os.PRIO_PROCESS, hostile.pid, 19)  # simulates a client on another machine
        return load(leader, streams=streams, seconds=20).p99_us / 1000


def flood(options):
    print("p99 of other clients beside one that keeps 10,000 puts open, median of three:")
    for streams in (64, 1):
        pairs = [[p99_ms_of_neighbours(options, streams, is_flooded) for is_flooded in (False, True)] for _ in range(3)]
        alone_ms, beside_ms = map(statistics.median, zip(*pairs))
        print(f"  8 connections x {streams:2}: {alone_ms:6.1f} ms alone, {beside_ms:6.1f} ms beside it, "
              f"ratio {beside_ms / alone_ms:.2f}", flush=True)


def enable_auth(cluster):
    """Returns the token of a user who may use the keys of the load."""
    for command in ("user add root:root", "user grant-role root root", "user add bench:bench", "role add bench",
                    "role grant-permission bench readwrite bench/ --prefix", "user grant-role bench bench", "auth enable"):
        cluster.etcdctl(*command.split()).check_returncode()
    reply = cluster.leader().call("/etcdserverpb.Auth/Authenticate", field(1, b"bench") + field(2, b"bench"), 30)
    return rpc.AuthenticateResponse.FromString(reply).token


def compare_with_plain(options, name, other, seconds=15):
    """Compares the CPU time of two clusters. It loads both at once, so that background load affects them equally."""
    with pinned(Cluster(options.server)) as plain, pinned(other):
        sides = ((plain, ""), (other, enable_auth(other) if name == "auth" else ""))
        for operation in ("put", "get"):
            before = [cluster.cpu_s() for cluster, _ in sides]
            loads = [start_load(cluster.leader(), operation=operation, token=token, seconds=seconds) for cluster, token in sides]
            rates = [result_of(each).rate / (cluster.cpu_s() - cpu_s)
                     for each, (cluster, _), cpu_s in zip(loads, sides, before)]
            print(f"{name:11}{operation}s per second of server CPU, compared with plain: {rates[1] / rates[0]:.2f} "
                  f"({1e6 / seconds / rates[1]:.1f} µs against {1e6 / seconds / rates[0]:.1f} µs each)", flush=True)


def encryption(options):
    flag = f"--encryption-key-command=echo {os.urandom(32).hex()}"
    compare_with_plain(options, "encryption", Cluster(options.server, extra=[flag]), min(options.seconds, 15))


def security(options):
    compare_with_plain(options, "TLS", TlsCluster(options.server))
    compare_with_plain(options, "auth", Cluster(options.server))
    compare_with_plain(options, "audit", Cluster(options.server, extra=["--audit-log-path=stdout", "--audit-log-rules=reads,writes"]))
    encryption(options)
    for program in (options.server, build_etcd() if options.peer == "etcd" else options.peer):
        with pinned(Cluster(program)) as cluster:
            enable_auth(cluster)
            rate = load(cluster.leader(), operation="login", streams=1).rate
            print(f"logins per second of {pathlib.Path(program).name}: {rate:.0f}")


@contextlib.contextmanager
def out_of_order(member, how):
    if how != "stuck disk":
        member.process.send_signal(signal.SIGKILL if how == "dead" else signal.SIGSTOP)
        yield
        return
    # The fault library of the chaos tool delays every sync. jepsen/shim/ describes its control file.
    control = member.cluster.directory / "control"
    control.write_bytes(bytes(4096))
    member.kill()
    member.runner += ["env", "LD_PRELOAD=build/bin/libkeel-chaos.so", f"CHAOS_CONTROL={control}", f"CHAOS_DATA={member.data_dir}/"]
    member.start()
    member.cluster.wait_healthy()
    with open(control, "r+b") as file:
        os.pwrite(file.fileno(), STUCK_SYNC_US.to_bytes(8, sys.byteorder), SLOW_SYNC_OFFSET)
    yield


def p99_ratio(member, reference, operation):
    """Returns the ratio of two clusters' p99 latencies, measured at once so that background load affects both equally."""
    loads = [start_load(each, operation=operation, streams=1, seconds=4) for each in (member, reference)]
    return result_of(loads[0]).p99_us / result_of(loads[1]).p99_us


def follower(options):
    print("follower     behind MB  idle leader's CPU    memory  p99 of puts  p99 of gets  (compared with a healthy cluster)")
    for how in ("dead", "stopped", "stuck disk"):
        with pinned(Cluster(options.server)) as cluster, pinned(Cluster(options.server)) as healthy:
            leader, reference = cluster.leader(), healthy.leader()
            with out_of_order(cluster.follower(), how):
                for megabytes in (2, options.megabytes):
                    for each in (reference, leader):
                        h2load(each, "/etcdserverpb.KV/Put", field(1, b"large") + field(2, b"v" * 100_000), 10 * megabytes, streams=8)
                    time.sleep(5)
                    cpu_s = leader.cpu_s()
                    time.sleep(5)
                    idle = (leader.cpu_s() - cpu_s) / 5
                    print(f"{how:12}{megabytes:10}{idle:19.1%}{mebibytes(resident_bytes(leader)):>10}"
                          f"{p99_ratio(leader, reference, 'put'):13.2f}{p99_ratio(leader, reference, 'get'):13.2f}", flush=True)


def main():
    subjects = {function.__name__: function for function in (overload, security, encryption, follower)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("subject", choices=subjects)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--seconds", type=int, default=60, help="overload: length of each load, at least 4; encryption: the same, up to 15")
    parser.add_argument("--megabytes", type=int, default=2000, help="follower: size of the writes that it misses")
    parser.add_argument("--peer", default="etcd", help="security: path of an etcd or another keeld; etcd builds the current one")
    options = parser.parse_args()
    os.sched_setaffinity(0, CORES[-1:])
    subjects[options.subject](options)


if __name__ == "__main__":
    main()
