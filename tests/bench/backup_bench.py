"""Measures backups in S3. The server is SeaweedFS on this machine, so it shares the processors and the disk with Keel.

puts:     Three members without an archive and three with one take turns, and a client always has --in-flight puts in
          progress. The table shows the medians of the rounds.
disaster: All three members are killed at a random moment while a client writes, and --restore-from brings them back. The
          figure is the time from the last restored write to the last acknowledged one.
requests: The requests and bytes of three members, while a client writes and then while none does, scaled to an hour. They
          do not include the daily base and the daily rehearsal.
size:     One member has --gigabytes of values that cannot be compressed. Each step runs once with a directory and once
          with S3, without a rate limit, except that keeld writes a base with at most 64 MiB/s. The memory is the peak of
          the resident memory of the process. This section needs five times the size in free space in TMPDIR.
"""

import argparse
import collections
import contextlib
import pathlib
import random
import re
import shutil
import statistics
import sys
import time

from tests.bench.data_side import CALL_TIMEOUT_S, run_client, run_main
from tests.bench.report import format_number, print_cells
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, field
from tests.system.backup import calls
from tests.system.s3.s3_cluster import S3Cluster, await_manifest, await_more, await_rehearsal
from tests.system.s3.s3_servers import SeaweedFs

VALUE_BYTES = 64 << 10
PUTS_IN_FLIGHT = 16
STEP_S_MAX = 3600


def print_figures(label, *figures):
    print_cells(label, map(format_number, figures))


@contextlib.contextmanager
def without_proxy(options, *flags, **more):
    """Yields a cluster that does not run yet, and whose requests go straight to the server."""
    with S3Cluster(options.server, starts=False, extra=[STEADY_LEADER, *flags], **more) as cluster:
        cluster.environment["AWS_ENDPOINT_URL"] = cluster.store.url
        yield cluster


def puts(cluster, options):
    """Runs one round of puts. Returns the 99th percentile in ms and the number of puts per second."""
    result = run_client(options.client, cluster.leader().client_url, mode="put", count=options.requests,
                        in_flight=options.in_flight, value_bytes=256, seconds=CALL_TIMEOUT_S)
    return result.p99_us / 1000, result.rate


def measure_puts(options):
    with without_proxy(options, archives=False) as plain, without_proxy(options) as archiving:
        rounds = {plain: [], archiving: []}
        for cluster in rounds:
            cluster.start()
        await_rehearsal(archiving)
        for _ in range(options.rounds):
            for cluster, results in rounds.items():
                results.append(puts(cluster, options))
            calls.wait_until_archived(archiving)
    print_cells(f"puts of 256 bytes, {options.in_flight} in progress", ["no archive", "S3", "ratio"])
    for column, label in enumerate(("p99, ms", "puts a second")):
        without, with_s3 = (statistics.median(result[column] for result in results) for results in rounds.values())
        print_figures(label, without, with_s3, with_s3 / without)


def measure_disasters(options):
    generator, losses_s, restores_s = random.Random(1), [], []
    with S3Cluster(options.server, extra=[STEADY_LEADER]) as cluster:
        cluster.extra.append(f"--restore-from={cluster.archive}")
        for _ in range(options.disasters):
            calls.wait_until_archived(cluster)
            with cluster.load.running(pause_s=0):
                await_more(cluster, 2)
                time.sleep(generator.uniform(0, 2))
                cluster.destroy()
            began = time.monotonic()
            cluster.start()
            restores_s.append(time.monotonic() - began)
            losses_s.append(cluster.load.rewind(cluster.check_restored()))
    print_cells(f"{options.disasters} disasters", ["median", "most"])
    print_figures("acknowledged writes that were lost, s", statistics.median(losses_s), max(losses_s))
    print_figures("until all members serve again, s", statistics.median(restores_s), max(restores_s))


def measure_requests(options):
    with S3Cluster(options.server, extra=[STEADY_LEADER]) as cluster:
        def count():
            first, writes = len(cluster.proxy.requests), cluster.load.acknowledged
            time.sleep(options.seconds)
            requests, scale = cluster.proxy.requests[first:], 3600 / options.seconds
            return [scale * number for number in (cluster.load.acknowledged - writes, len(requests), sum(one.size_bytes for one in requests))]
        await_rehearsal(cluster)
        with cluster.load.running(pause_s=0.01):
            busy = count()
        await_manifest(cluster)
        idle = count()
    print_cells(f"an hour, from {options.seconds:g} s", ["busy", "idle"])
    for label, *figures in zip(("transactions with two small keys", "requests", "bytes in their bodies"), busy, idle):
        print_figures(label, *figures)


def fill(member, size_bytes):
    generator, running = random.Random(1), collections.deque()
    with member.cluster.open_channel(member.endpoint) as channel:
        put = channel.unary_unary("/etcdserverpb.KV/Put")
        for number in range(size_bytes // VALUE_BYTES):
            running.append(put.future(field(1, b"bulk/%09d" % number) + field(2, generator.randbytes(VALUE_BYTES))))
            if len(running) == PUTS_IN_FLIGHT:
                running.popleft().result()
        for last in running:
            last.result()


def watch(process, is_done=lambda: False):
    """Returns the seconds until the process is done or has ended, and its peak memory in MB."""
    began, peak_kib = time.monotonic(), 0

    def has_ended():
        nonlocal peak_kib
        if found := re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text(encoding="ascii")):
            peak_kib = int(found[1])
        return process.poll() is not None or is_done()
    wait_for("the end of the step", has_ended, STEP_S_MAX, pause_s=0.02)
    if process.poll():
        sys.exit(f"{process.args} has failed: {process.communicate()[1] or ''}")
    return time.monotonic() - began, peak_kib * 1024 / 1e6


def back_up_and_restore(cluster, folder):
    """Returns the seconds and the memory of each step."""
    member, made, steps = cluster.members[0], cluster.directory / "made", {}
    steps["keelctl snapshot save"] = watch(cluster.start_keelctl("snapshot", "save", "--rate=0", f"{folder}/one.keel"))
    steps["keelctl snapshot restore"] = watch(cluster.start_keelctl("snapshot", "restore", f"{folder}/one.keel", f"--data-dir={made}"))
    shutil.rmtree(made)
    member.stop()
    member.log_path.unlink()
    cluster.start("--archive-rehearsal-interval=0")
    cluster.succeeds("settings", "set", "archive", f"{folder}/archive")
    steps["keeld: the first base"] = watch(member.process, lambda: "event=archive_base" in member.log())
    calls.wait_until_archived(cluster)
    member.stop()
    with cluster.beside(f"--restore-from={folder}/archive", starts=False) as other:
        other.start()
        steps["keeld --restore-from"] = watch(other.process, lambda: "event=ready" in other.log())
    return steps


def measure_size(options):
    size_bytes = int(options.gigabytes * 1e9)
    with without_proxy(options, f"--quota-backend-bytes={2 * size_bytes + 10**9}", nodes=1, archives=False) as cluster:
        member, directory = cluster.members[0], cluster.directory / "backups"
        (directory / "archive").mkdir(parents=True)
        cluster.start()
        fill(member, size_bytes)
        # The next start replays the log. Its memory must not count for the directory.
        member.stop()
        cluster.start()
        with_directory = back_up_and_restore(cluster, directory)
        cluster.start()
        cluster.succeeds("settings", "reset", "archive")
        shutil.rmtree(directory)
        with_s3 = back_up_and_restore(cluster, cluster.folder)
    print_cells(f"{options.gigabytes:g} GB", ["directory", "S3", "difference"])
    for step, (seconds, memory_mb) in with_directory.items():
        s3_seconds, s3_memory_mb = with_s3[step]
        print_figures(f"{step}, MB/s", size_bytes / 1e6 / seconds, size_bytes / 1e6 / s3_seconds)
        print_figures(f"{step}, MB of memory", memory_mb, s3_memory_mb, s3_memory_mb - memory_mb)


def main():
    sections = {"puts": measure_puts, "disaster": measure_disasters, "requests": measure_requests, "size": measure_size}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--client", default="build/bin/data-load")
    parser.add_argument("--only", nargs="+", choices=sections, default=list(sections), help="run only these sections")
    parser.add_argument("--rounds", type=int, default=5, help="rounds of puts")
    parser.add_argument("--requests", type=int, default=100_000, help="puts per round")
    parser.add_argument("--in-flight", type=int, default=64)
    parser.add_argument("--disasters", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=200, help="how long the requests are counted, busy and idle")
    parser.add_argument("--gigabytes", type=float, default=1, help="size of the data in the section size")
    options = parser.parse_args()
    with SeaweedFs() as S3Cluster.store:
        for name in options.only:
            print()
            sections[name](options)


if __name__ == "__main__":
    run_main(main)
