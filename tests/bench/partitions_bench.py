"""Compares Keel with etcd when the leader falls silent, and measures what a quick failover costs. All members have default flags.

  failover     from the fault to the next acknowledged write through another member, in an idle cluster
  application  the longest call of a program on libkeel that uses all members, and its errors; Keel only
  jitter       elections while each message between members is delayed by 0 to 50 ms, with a few calls a second
  disk         elections while each sync takes 100 ms longer, with 16 writers
  idle         the CPU time of three idle members
  load         elections with 128 writers of 1 KB on libkeel, beside two busy loops

In the first two sections the leader is `frozen` (SIGSTOP), `cut` off from its peers, or all its packets are `dropped`, those of
clients too. They need root. Each cluster meets its faults one after the other. A fault lasts at least two seconds, and the next one
begins two seconds after all members serve again. The clock starts before the command that causes the fault. The client of `failover`
waits for no reply: it sends another put after 1 ms, or 2% of the time so far.

Up to --parallel clusters run at a time, because they mostly wait; in `load`, each cluster is alone. With the defaults the first two
sections take about five minutes, the next three ten, and `load` ten for each server.
"""

import argparse
import contextlib
import itertools
import json
import math
import multiprocessing
import os
import random
import signal
import statistics
import subprocess
import sys
import time

from tests.bench.apps_bench import FAST_SYNCS
from tests.bench.data_side import (
    CALL_TIMEOUT_S,
    COMPACTION_INTERVAL_S,
    describe_machine,
    find_programs,
    is_etcd,
    make_parser,
    name_sides,
    require,
    run_main,
    show_progress,
)
from tests.bench.report import print_heading, print_row
from tests.bench.restart_bench import await_write, connect
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.hosts import NAME_SERVERS, HostsCluster, encode, post
from tests.support.proxy import proxy_peers

SECTIONS = ("failover", "application", "jitter", "disk", "idle", "load")
FAULTS = ("frozen", "cut", "dropped")
JITTER_S = 0.05
SYNC_DELAY_US = 100_000
BUSY_LOOPS = 2
ENDS_WITH_PARENT = ("setpriv", "--pdeathsig=KILL")


def start_process(stack, *command, **options):
    process = stack.enter_context(subprocess.Popen([*ENDS_WITH_PARENT, *command], **options))
    stack.callback(process.kill)
    return process


def start_application(stack, cluster, program, **flags):
    """Starts steady-client. Returns a function that returns the figures of the calls since it was last called."""
    process = start_process(stack, program, *(f"--{name}={value}" for name, value in flags.items()),
                            *(member.endpoint for member in cluster.members), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def take_figures():
        print(file=process.stdin, flush=True)
        return argparse.Namespace(**json.loads(process.stdout.readline()))

    assert take_figures().errors == 0, "the application's first calls succeed"
    return take_figures


def create_cluster(stack, make, program, nodes=3):
    cluster = make(program, nodes=nodes, starts=False)
    stack.callback(cluster.close)
    stack.push(lambda kind, *_: cluster.print_logs() if kind is AssertionError else None)
    return cluster


def start_with_proxies(stack, cluster, **options):
    proxies = proxy_peers(stack, cluster, **options)
    cluster.start()
    assert any(proxy.connections for proxy in proxies.values()), "the members connect through the proxies"


def settle(cluster, seconds):
    """On a busy machine every call may take seconds, so each one gets a long timeout."""
    for member in cluster.members:
        wait_for(f"{member.name} accepts a write and serves a read",
                 lambda: all(post(member, f"/v3/kv/{method}", {"key": encode("key")}, 30) for method in ("put", "range")))
    time.sleep(seconds)


def start_hosts(stack, program, nodes, apart_ms):
    cluster = create_cluster(stack, HostsCluster, program, nodes)
    if apart_ms:
        start_with_proxies(stack, cluster, delay_s=apart_ms / 2000, host=NAME_SERVERS[0])
    else:
        cluster.start()
    return cluster


@contextlib.contextmanager
def silenced(cluster, member, fault, seconds):
    """Keeps the member silent until the end of the block, and for at least `seconds`."""
    ends = time.monotonic() + seconds
    if fault == "frozen":
        member.freeze()
    else:
        cluster.cut_off(member, from_clients=fault == "dropped")
    yield
    time.sleep(max(0, ends - time.monotonic()))
    member.wake()
    cluster.heal()


def summarise(label, times_ms):
    show_progress(f"{label}: {' '.join(f'{each:.0f}' for each in times_ms)} ms")
    return {"median": statistics.median(times_ms), "nine of ten": sorted(times_ms)[math.ceil(0.9 * len(times_ms)) - 1],
            "longest": max(times_ms)}


def failover(stack, program, label, options, fault, nodes, apart_ms):
    cluster = start_hosts(stack, program, nodes, apart_ms)
    gaps_ms = []
    for _ in range(options.faults):
        settle(cluster, options.pause)
        leader = cluster.leader()
        with contextlib.closing(connect(random.choice(cluster.others(leader)))) as connection:
            stream = await_write(connection, CALL_TIMEOUT_S)
            time.sleep(random.uniform(0.1, 0.2))  # so that the faults meet all phases of the heartbeats
            began = time.monotonic()
            with silenced(cluster, leader, fault, options.hold):
                await_write(connection, 0, stream)
                gaps_ms.append(1000 * (time.monotonic() - began))
                cluster.leader(among=cluster.others(leader))  # fails if the fault had no effect
    return summarise(label, gaps_ms)


def application(stack, program, label, options, fault, nodes, apart_ms):
    cluster = start_hosts(stack, program, nodes, apart_ms)
    take_figures = start_application(stack, cluster, options.client, pause_ms=10)
    settle(cluster, options.pause)
    waits_ms, errors = [], take_figures().errors
    for _ in range(options.faults):
        with silenced(cluster, cluster.follower() if options.follower else cluster.leader(), fault, 0):
            time.sleep(options.hold)
            during = take_figures()
        settle(cluster, options.pause)
        after = take_figures()
        waits_ms.append(max(during.longest_ms, after.longest_ms))
        errors += during.errors + after.errors
    return {**summarise(label, waits_ms), "failed calls": errors}


def read_term(cluster):
    return max(int(wait_for("the status", lambda: post(member, "/v3/maintenance/status", {}, 30))["raftTerm"])
               for member in cluster.members)


def count_elections(stack, cluster, label, options, **load):
    """Runs the application for --minutes. Compactions keep the history short."""
    def count_suspicions():
        return sum(member.log().count(" lost leader ") for member in cluster.members)

    settle(cluster, options.pause)
    first_term, suspicions = read_term(cluster), count_suspicions()
    began = shown = time.monotonic()
    take_figures = start_application(stack, cluster, options.client, **load)
    while (left_s := began + 60 * options.minutes - time.monotonic()) > 0:
        reply = post(cluster.members[0], "/v3/kv/range", {"key": encode("key"), "serializable": True}, 30)
        time.sleep(min(left_s, COMPACTION_INTERVAL_S))
        if reply:
            post(cluster.members[0], "/v3/kv/compaction", {"revision": reply["header"]["revision"]}, 30)
        if time.monotonic() > shown + 60:
            shown += 60
            show_progress(f"{label}: {read_term(cluster) - first_term} elections after {shown - began:.0f} s")
    figures = take_figures()
    return {"elections": read_term(cluster) - first_term, "times that a member lost its leader": count_suspicions() - suspicions,
            "calls a second": figures.calls / (time.monotonic() - began), "failed calls": figures.errors,
            "longest call, ms": figures.longest_ms}


def jitter(stack, program, label, options):
    cluster = create_cluster(stack, Cluster, program)
    start_with_proxies(stack, cluster, jitter_s=JITTER_S)
    return count_elections(stack, cluster, label, options, pause_ms=500)


def disk(stack, program, label, options):
    cluster = create_cluster(stack, Cluster, program)
    for member in cluster.members:
        member.runner = [options.slow_syncs, str(SYNC_DELAY_US)]
    cluster.start()
    assert all(member.metric(FAST_SYNCS) == 0 for member in cluster.members), "slow-syncs delays every sync of the log"
    return count_elections(stack, cluster, label, options, writers=16, pause_ms=10)


def load(stack, program, label, options):
    cluster = create_cluster(stack, Cluster, program)
    cluster.start()
    for _ in range(BUSY_LOOPS):
        start_process(stack, "sh", "-c", "while :; do :; done")
    return count_elections(stack, cluster, label, options, writers=128)


def idle(stack, program, _, options):
    cluster = create_cluster(stack, Cluster, program)
    cluster.start()
    settle(cluster, options.pause)
    before_s, seconds = cluster.cpu_s(), 60 * min(options.minutes, 2)
    time.sleep(seconds)
    return {"CPU time of three members, ms a second": 1000 * (cluster.cpu_s() - before_s) / seconds}


def plan_rows(options):
    """Returns the label, the function and its further arguments for each measurement."""
    rows = [(f"{section.__name__}: {fault}, {nodes} members{f', {apart_ms} ms apart' * bool(apart_ms)}", section, (fault, nodes, apart_ms))
            for section, apart_ms, nodes, fault in itertools.product((failover, application), options.apart, options.members, options.kinds)]
    rows += [(section.__name__, section, ()) for section in (jitter, disk, idle, load)]
    return [row for row in rows if row[1].__name__ in options.only]


def prepare_worker():
    """After Ctrl-C the pool sends SIGTERM. A worker that acted on both signals would interrupt its own cleanup."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def run_job(job):
    """Runs in a process of its own, so that no other cluster's proxy delays its clock. Returns the figures, or None."""
    section, program, label, options, arguments = job
    if section is application and is_etcd(program):
        return {}  # etcd has no sessions, so libkeel must not repeat a write
    show_progress(f"{label}: started")
    random.seed(label)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with contextlib.ExitStack() as stack:
            return section(stack, program, label, options, *arguments)
    except KeyboardInterrupt:
        sys.exit(130)
    except (AssertionError, OSError, EOFError, ValueError, SystemExit) as error:
        show_progress(f"{label}: FAILED: {error}")
        return None
    finally:
        prepare_worker()


def run_jobs(jobs, parallel):
    with multiprocessing.Pool(parallel, prepare_worker) as pool:
        results = pool.map(run_job, jobs, chunksize=1)
        pool.close()
        pool.join()
    return results


def print_table(rows, sides, results):
    titles = {failover: "From the fault to the next write, ms", application: "The longest call of libkeel in each fault, ms"}
    for title, group in itertools.groupby(rows, lambda row: titles.get(row[1], "Without a fault")):
        print_heading(title, sides)
        for label, _, _ in group:
            figures = [next(results) or {} for _ in sides]
            print(label)
            for name in dict.fromkeys(itertools.chain(*figures)):
                print_row(f"  {name}", [each.get(name, math.nan) for each in figures])


def parse_options():
    parser = make_parser(__doc__, SECTIONS)
    parser.set_defaults(client="build/bin/steady-client")
    parser.add_argument("--slow-syncs", default="build/bin/slow-syncs")
    parser.add_argument("--kinds", nargs="+", choices=FAULTS, default=FAULTS, help="the kinds of faults")
    parser.add_argument("--members", nargs="+", type=int, choices=(3, 5, 7), default=(3, 5))
    parser.add_argument("--apart", nargs="+", type=int, default=(0, 20), metavar="MS", help="round trips between members; default: 0 20")
    parser.add_argument("--faults", type=int, default=10, help="how many faults each cluster meets")
    parser.add_argument("--hold", type=float, default=2, help="the seconds of a fault; Keel takes a short one for a false alarm")
    parser.add_argument("--pause", type=float, default=2, help="the seconds between two faults")
    parser.add_argument("--follower", action="store_true", help="silence a follower instead of the leader in `application`")
    parser.add_argument("--minutes", type=float, default=10, help="the length of jitter, disk and load; idle takes at most 2")
    parser.add_argument("--parallel", type=int, default=6)
    options = parser.parse_args()
    if min(options.faults, options.pause, options.minutes, options.parallel) <= 0 or min(options.hold, *options.apart) < 0:
        parser.error("want --faults, --pause, --minutes and --parallel above 0, and --hold and --apart of at least 0")
    if {"failover", "application"} & set(options.only):
        if os.geteuid() != 0:
            parser.error("the sections failover and application need root for their namespaces: use sudo, or --only")
        require("ip", "nft", "nsenter")
    return options


def main():
    options = parse_options()
    programs = find_programs(options)
    require("setpriv", options.client, options.slow_syncs)
    sides = name_sides([argparse.Namespace(program=program) for program in programs], programs)
    rows, results = plan_rows(options), []
    for sections, parallel in (((failover, application), options.parallel), ((jitter, disk, idle), options.parallel), ((load,), 1)):
        results += run_jobs([(section, side.program, f"{side.name}, {label}", options, arguments)
                             for label, section, arguments in rows if section in sections for side in sides], parallel)
    print(describe_machine())
    print_table(rows, sides, iter(results))
    if None in results:
        sys.exit("bench: some measurements have failed; the reasons are above")


if __name__ == "__main__":
    run_main(main)
