"""Runs the benchmarks at tiny sizes, so that they keep working. No check depends on a speed."""

import argparse
import concurrent.futures
import contextlib
import os
import re
import socket
import subprocess
import sys
import time

import pytest

from tests.bench import apps_bench, restart_bench
from tests.bench.limits import copy_to_slow_disk
from tests.support import http2
from tests.support.cluster import STEADY_LEADER
from tests.support.settings import program_path


@pytest.fixture
def steady_leader(monkeypatch):
    """An election ends a load with an error. The members of a benchmark inherit these settings."""
    for name in ("KEEL_ELECTION_TIMEOUT", "KEEL_ELECTION_TIMEOUT_MIN"):
        monkeypatch.setenv(name, STEADY_LEADER.partition("=")[2])


def bench(name, *arguments):
    command = [sys.executable, "-B", "-m", f"tests.bench.{name}_bench", f"--server={program_path('keeld')}", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            output = process.communicate()[0]
        finally:
            process.terminate()  # after a timeout, SIGKILL would leave the members behind
    print(output)
    assert process.returncode == 0
    return output


def compare(name, arguments, *peers):
    return bench(name, f"--client={program_path('data-load')}", "--keys=1000", *arguments.split(), "--peer", *peers)


def test_a_cluster_is_compared_with_another_build(keeld, steady_leader):
    output = compare("restart", "--only memory", keeld)
    assert re.search(r"^resident memory.*MB( +[\d,.]+){3}$", output, re.MULTILINE), "the row has two figures and their ratio"


def test_restarts_and_failovers_are_timed(steady_leader):
    output = compare("restart", "--rounds=1 --failovers=1 --only leases")
    for row in ("after kill -9, s", "after SIGTERM, s", "next write after kill -9"):
        assert row in output


def test_the_client_connects_again_until_the_member_serves():
    with concurrent.futures.ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        member = argparse.Namespace(name="n1", endpoint=f"127.0.0.1:{listener.getsockname()[1]}")
        connection = pool.submit(restart_bench.connect, member)
        with listener.accept()[0] as client:
            client.recv(1)  # closing a socket with unread input resets it
        for reply in (b"", http2.frame(http2.GOAWAY, 0, 0, bytes(8)), http2.frame(http2.SETTINGS, 0, 0)):
            with listener.accept()[0] as client:
                client.recv(1024)
                client.sendall(reply)
        connection.result().close()


@pytest.mark.parametrize("section", ["secure", "disk", "distant"])
def test_each_condition_of_the_main_benchmark_takes_effect(keeld, steady_leader, section):
    """A deployment verifies its condition. The loads do not run, because they need the newest Go client."""
    with contextlib.ExitStack() as stack:
        apps_bench.Deployment(stack, keeld, section, argparse.Namespace(slow_syncs=program_path("slow-syncs")))


def test_a_partition_and_its_price_are_measured(root):
    sections = ["jitter", "disk", "idle", "failover", "application"]
    output = bench("partitions", "--peer", f"--client={program_path('steady-client')}", f"--slow-syncs={program_path('slow-syncs')}",
                   "--kinds=dropped", "--members=3", "--apart=20", "--faults=1", "--hold=0.1", "--pause=0.1", "--minutes=0.005",
                   "--only", *sections)
    for section in sections:
        assert re.search(rf"^{section}.*\n  .* [\d,.]+$", output, re.MULTILINE), f"{section} has a figure"


def test_an_attack_runs_beside_another_user(steady_leader):
    assert "DeleteRange, deleted keys" in bench("costs", "--seconds=0.1", "--only", "DeleteRange, deleted keys")


def test_the_aged_store_has_all_its_figures(steady_leader):
    output = compare("aged", "--nodes=1 --keys=200 --watchers=20 --rounds=2 --seconds=0.1 --compactions=2")
    for row in ("taking a lock", "as a multiple of the first round", "The same after a restart", "each from an earlier revision"):
        assert row in output


def bench_large_store(arguments):
    return bench("large", f"--client={program_path('data-load')}", f"--keelctl={program_path('keelctl')}", "--keys=3000",
                 "--finished=100", "--memory-mib=0", "--seconds=0", "--write-mb=0.1", "--leases=20", *arguments.split())


def test_the_large_store_has_all_its_figures():
    output = bench_large_store("--lease-ttl=600 --only calls restart join snapshot")
    for row in ("the newest 20 orders, with the count", "a random page of 20  ", "claiming a task", "etcd's mutex", "the renewals' p99"):
        assert output.count(row) == 4, f"each section has {row}"
    for row in ("snapshot transfers", "keelctl snapshot restore", "restored: resident MiB"):
        assert row in output


@pytest.mark.slow
def test_the_leases_of_the_large_store_expire():
    assert "from the first expired lease to the last" in bench_large_store("--lease-ttl=8 --only snapshot expiry")


def test_the_scenarios_have_all_their_figures(steady_leader):
    output = compare("scenarios", "--rounds=1 --seconds=0.02 --watchers=150 --leases=200 --lease-seconds=0.1")
    for row in ("ms to the last watcher", "grants a second", "disk, MB", "gets a second"):
        assert row in output
    assert float(re.search(r"client busy, % +(\S+)", output)[1]) > 0, "the client measures its CPU time"


@pytest.mark.slow
def test_the_long_shop_has_all_its_figures_and_reuses_its_orders(root, steady_leader, tmp_path):
    flags = [f"--slow-reads={program_path('slow-reads')}", f"--keep={tmp_path}", "--rows=210", "--callers=2", "--seconds=0.1", "--write-seconds=0.1"]
    output = bench("shop_long", *flags)
    loads = re.findall(r"^\| (.*) callers(?: \| [\d,.]+){3} \|$", output, re.MULTILINE)
    assert len(loads) == 11, "each load has two rates and their ratio"
    for condition, count in ("from Python", 4), ("1 ms for each disk read", 2):
        assert sum(condition in load for load in loads) == count
    assert "p99.9" in output and "checkpoint" in output
    imported = {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")}
    assert "changes of a status" in bench("shop_long", *flags, "--only", "writes")
    assert imported and imported == {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")}, "a run changes only its own copy"


@pytest.mark.slow
def test_the_feed_has_all_its_figures(steady_leader):
    output = bench("feed", f"--keelctl={program_path('keelctl')}", "--rows=500", "--rounds=1", "--seconds=1", "--disk-seconds=6", "--age=1")
    for row in ("orders a second, with the feed", "lag, 99th percentile", "import of CSV", "the feed's repair", "rows retired"):
        assert re.search(rf"^{row}.* [\d,.]+$", output, re.MULTILINE), row


@pytest.mark.slow
def test_the_slow_disk_delays_reads_ahead_and_lets_them_overlap(root, tmp_path):
    delay_s, block_bytes, offsets = 0.1, 4096, range(0, 10 << 20, 100 << 10)
    (tmp_path / "file").write_bytes(b"x" * offsets.stop)
    with copy_to_slow_disk(tmp_path, program_path("slow-reads"), int(delay_s * 1e6)) as copy, open(copy / "file", "rb") as file:
        began = time.monotonic()
        for offset in offsets:
            os.posix_fadvise(file.fileno(), offset, block_bytes, os.POSIX_FADV_WILLNEED)
        assert all(os.pread(file.fileno(), 1, offset) == b"x" for offset in offsets)
        assert delay_s <= time.monotonic() - began < delay_s * len(offsets)


@pytest.mark.parametrize("name", ["data", "backup", "shop", "shop_long", "feed"])
def test_the_long_benchmarks_describe_their_flags(name):
    assert "--only" in bench(name, "--help")
