"""Measures one member with a large store of orders, and with little memory for itself and its page cache.

An order has three keys: a row of 300 random bytes, and a key in each of two indexes. The store also has --finished tasks
of a queue and as many former holders of a lock, which are not compacted. After loading it, these sections run:

  calls     everyday calls of one client in Python, whose own time is included
  restart   the same calls just after a restart with an empty page cache
  join      a learner with the same memory joins and catches up, beside writes and the same calls
  snapshot  keelctl saves a snapshot beside writes and the same calls, and restores it with the same memory
  expiry    the same calls while all --leases expire at the same moment, because nobody renews them after a restart

Each of the --leases has one key. Beside the calls of the other sections, each is renewed after a third of its TTL, as the
libraries do, and none may expire. Try them with --keys=1000000 --leases=100000.

The default run needs about an hour and 60 GB of disk.
A section that fails does not stop the others. The memory limit needs root, and with cgroups v2 also systemd.
"""

import argparse
import contextlib
import functools
import math
import os
import pathlib
import random
import re
import shutil
import statistics
import subprocess
import sys
import time
import traceback

from etcd3 import etcdrpc as rpc

from tests.bench.aged_bench import Client, delete, prefix, put
from tests.bench.data_side import CALL_TIMEOUT_S, describe_machine, require, run_client, run_main, show_progress
from tests.bench.limits import drop_from_cache, limit_memory
from tests.bench.report import format_number, print_cells
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, STEADY_LEADER, Cluster
from tests.support.repeating import repeating
from tests.support.settings import program_path

KEYS_PER_ORDER = 3
ROW_BYTES = 300
ORDERS_PER_TXN = 1_000
# The writes beside a transfer have larger rows, so that they fill the log without using all cores.
WRITTEN_ROW_BYTES = 5_000
WRITTEN_ORDERS_PER_TXN = 10
PAGE_KEYS = 20
WAITING_TASKS = 50
LEASE_CONNECTIONS = 100
STEP_S_MAX = 3600
# etcd's messages keep Keel's fields as unknown ones.
SKIP_COUNT = b"\xc0\x3e\x01"
COUNT_IS_WAITING_TASKS = rpc.Compare(target=1001).SerializeToString() + b"\xc8\x3e" + bytes([WAITING_TASKS])


def print_figures(label, *figures):
    print_cells(f"  {label}", map(format_number, figures))


def print_rounds(whose, rounds):
    times_ms = [each.p99_us / 1000 for each in rounds] or [math.nan]
    print_figures(f"{whose} p99 in the median and the worst round, ms", statistics.median(times_ms), max(times_ms))


def numbered(table, number):
    return b"%s/%020d" % (table, number)


def extend(message, fields):
    message.MergeFromString(fields)
    return message


def print_usage(member):
    """The next call shows the peak since this one."""
    print_figures(f"{member.name}: resident MiB, now and at the peak", *(member.memory_bytes(kind) / 2**20 for kind in ("VmRSS", "VmHWM")))
    pathlib.Path(f"/proc/{member.process.pid}/clear_refs").write_text("5", encoding="ascii")
    disk_kib = int(subprocess.run(["du", "-sk", member.data_dir], capture_output=True, check=False).stdout.split()[0])
    print_figures(f"{member.name}: MiB on the disk, and LevelDB's SSTables", disk_kib / 1024, len(list(member.data_dir.rglob("*.ldb"))))
    print_figures(f"{member.name}: CPU s since its start", member.cpu_s())


def await_member(member, what, condition):
    wait_for(what, lambda: not member.is_running() or condition(), STEP_S_MAX)
    assert member.is_running(), f"{member.name} has ended with {member.process.returncode}"


def start(member):
    began = time.monotonic()
    member.start()
    await_member(member, "the start", member.is_healthy)
    print_figures(f"{member.name}: s from its start until it is healthy", time.monotonic() - began)


class Shop:
    """The member, and the calls on its data."""

    def __init__(self, cluster, options):
        self.cluster, self.options = cluster, options
        self.member = self.new_member("first")
        self.random = random.Random(1)
        self.orders = 0
        self.lease = None
        self.renewals = 0

    def new_member(self, name):
        member = self.cluster.new_member(name)
        member.runner = self.cluster.cleanup.enter_context(limit_memory(name, self.options.memory_mib << 20))
        return member

    @contextlib.contextmanager
    def connect(self, member=None):
        with self.cluster.open_channel((member or self.member).endpoint) as channel:
            yield Client(channel)

    def keelctl(self, *arguments, runner=()):
        """Returns the output, the seconds, the CPU seconds, and the peak of the resident memory in MiB."""
        command = self.cluster.client_command(self.options.keelctl, "--dial-timeout=20s", *arguments, endpoints=[self.member])
        began = time.monotonic()
        with subprocess.Popen([*runner, *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=ENVIRONMENT) as process:
            try:
                output = process.stdout.read()
                _, status, usage = os.wait4(process.pid, 0)
            finally:
                process.kill()
        assert status == 0, f"{command} has ended with {os.waitstatus_to_exitcode(status)}: {output}"
        return output, time.monotonic() - began, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024

    def run_load(self, mode, **flags):
        try:
            return run_client(self.options.client, self.member.client_url, mode=mode, seconds=STEP_S_MAX, **flags)
        except SystemExit as error:
            raise AssertionError(error.code) from None

    def place_orders(self, count, **flags):
        result = self.run_load("orders", keys=self.options.keys, first=self.orders, count=count, connections=1, **flags)
        self.orders += count
        return result

    def renew_leases(self):
        """Renews the leases that are due in the next two seconds. It fails if one of them has expired."""
        leases = self.options.leases
        rate = math.ceil(3 * leases / self.options.lease_ttl)
        result = self.run_load("renew", leases=leases, first=self.renewals, count=2 * rate, rate=rate, connections=min(leases, LEASE_CONNECTIONS))
        self.renewals += result.count
        return result

    def count_keys(self, member, **keys):
        with self.connect(member) as client:
            return client.kv.Range(rpc.RangeRequest(**keys, count_only=True, serializable=True), timeout=CALL_TIMEOUT_S).count

    def count_leased_keys(self, member):
        return self.count_keys(member, **prefix(b"/registry/"))

    def check_keys(self, member, orders):
        count = self.count_keys(member, key=b"orders/", range_end=numbered(b"orders", orders))
        assert count == orders, f"{member.name} has {count} of the first {orders} orders"
        count = self.count_leased_keys(member)
        assert count == self.options.leases, f"{member.name} has {count} of the {self.options.leases} keys with a lease"

    def read_pages(self, client):
        for suffix, fields in (("", SKIP_COUNT), (", with the count", b"")):
            first, known = numbered(b"orders", self.random.randrange(self.orders - PAGE_KEYS)), numbered(b"orders", self.orders - 1)
            newest = rpc.RangeRequest(**prefix(b"orders/"), limit=PAGE_KEYS, sort_order="DESCEND")
            rows = client.timed(f"the newest 20 orders{suffix}", client.kv.Range, extend(newest, fields)).kvs
            assert len(rows) == PAGE_KEYS and rows[0].key >= known
            page = rpc.RangeRequest(key=first, range_end=b"orders0", limit=PAGE_KEYS)
            reply = client.timed(f"a random page of 20{suffix}", client.kv.Range, extend(page, fields))
            assert len(reply.kvs) == PAGE_KEYS and reply.kvs[0].key == first and (reply.count == PAGE_KEYS) == bool(fields)

    def claim_task(self, client):
        """Makes the three calls of the recipe in docs/guides/recipes.md. Then a new task replaces the claimed one."""
        commit = client.channel.unary_unary("/keel.api.KV/Txn", rpc.TxnRequest.SerializeToString, rpc.TxnResponse.FromString)

        def claim(oldest, timeout):
            listed = client.kv.Range(oldest, timeout=timeout)
            number, seen = int(listed.kvs[0].key[-20:]), {"key": b"tasks/", "range_end": listed.kvs[-1].key + b"\0"}
            key = numbered(b"claims", number)
            assert not client.kv.Range(rpc.RangeRequest(key=key, revision=listed.header.revision), timeout=timeout).kvs
            unchanged = [rpc.Compare(**seen, target="MOD", result="LESS", mod_revision=listed.header.revision + 1),
                         extend(rpc.Compare(**seen), COUNT_IS_WAITING_TASKS), rpc.Compare(key=key, target="MOD", mod_revision=0)]
            assert commit(rpc.TxnRequest(compare=unchanged, success=[put(key, self.lease)]), timeout=timeout).succeeded
            return number

        task = client.timed("claiming a task", claim, extend(rpc.RangeRequest(**prefix(b"tasks/"), limit=WAITING_TASKS), SKIP_COUNT))
        client.write([delete(key=numbered(b"tasks", task)), delete(key=numbered(b"claims", task)), put(numbered(b"tasks", task + WAITING_TASKS))])

    def new_holder(self):
        return b"lock/%016x" % self.random.getrandbits(63)

    def take_lock(self, client):
        key = self.new_holder()
        owner = rpc.RequestOp(request_range=rpc.RangeRequest(**prefix(b"lock/"), limit=1, sort_order="ASCEND", sort_target="CREATE"))
        request = rpc.TxnRequest(compare=[rpc.Compare(key=key, target="CREATE", create_revision=0)], success=[put(key, self.lease), owner])
        assert client.timed("the transaction of etcd's mutex", client.kv.Txn, request).responses[1].response_range.kvs[0].key == key
        client.write([delete(key=key)])

    @contextlib.contextmanager
    def timing_calls(self):
        """Yields a function that makes each call once, and prints the times at the end."""
        with self.connect() as client:
            client.kv.Range(rpc.RangeRequest(key=b"connect"), timeout=CALL_TIMEOUT_S)
            try:
                yield lambda: [call(client) for call in (self.read_pages, self.claim_task, self.take_lock)]
            finally:
                print_cells("", ["calls", "first, ms", "p50, ms", "p99, ms", "longest, ms"])
                for label, times in list(client.took_ms.items()):
                    print_figures(label, len(times), times[0], statistics.median(times), sorted(times)[len(times) * 99 // 100], max(times))

    @contextlib.contextmanager
    def renewing(self):
        if not self.options.leases:
            yield
            return
        with repeating(self.renew_leases, 0) as rounds:
            yield
        print_rounds("the renewals'", rounds)

    @contextlib.contextmanager
    def under_load(self):
        """Makes the calls, and places orders at a steady rate in rounds of two seconds."""
        rate = max(round(self.options.write_mb * 1e6 / WRITTEN_ROW_BYTES / WRITTEN_ORDERS_PER_TXN), 1)
        write = functools.partial(self.place_orders, 2 * rate * WRITTEN_ORDERS_PER_TXN, batch=WRITTEN_ORDERS_PER_TXN, rate=rate,
                                  value_bytes=WRITTEN_ROW_BYTES, in_flight=32)
        began, orders = time.monotonic(), self.orders
        with self.renewing(), self.timing_calls() as call, repeating(call, 0.2), repeating(write, 0) as rounds:
            yield
        print_figures("writes, MB/s", (self.orders - orders) * WRITTEN_ROW_BYTES / 1e6 / (time.monotonic() - began))
        print_rounds("their", rounds)


def load(shop):
    start(shop.member)
    print(" ", re.search(r"event=limits (.*)", shop.member.log())[1])
    orders, finished, began = shop.options.keys // KEYS_PER_ORDER, shop.options.finished, time.monotonic()
    while count := min(orders - shop.orders, max(orders // 20, 100_000)):
        result = shop.place_orders(count, batch=ORDERS_PER_TXN, value_bytes=ROW_BYTES, in_flight=4)
        show_progress(f"{KEYS_PER_ORDER * shop.orders:,} keys, {KEYS_PER_ORDER * count * 1e6 / result.elapsed_us:,.0f} a second, "
                      f"p99 {result.p99_us // 1000} ms, {shop.member.memory_bytes() >> 20} MiB resident, {shop.member.cpu_s():.0f} CPU s")
    print_figures("keys, and s to load them", KEYS_PER_ORDER * orders, time.monotonic() - began)
    with shop.connect() as client:
        shop.lease = client.grant()
        for first in range(0, finished, WAITING_TASKS):
            keys = [key for number in range(first, min(first + WAITING_TASKS, finished)) for key in (numbered(b"tasks", number), shop.new_holder())]
            client.write(put(key) for key in keys)
            client.write(delete(key=key) for key in keys)
        client.write(put(numbered(b"tasks", finished + number)) for number in range(WAITING_TASKS))
    if leases := shop.options.leases:
        granted = shop.run_load("grant", count=leases, ttl=shop.options.lease_ttl)
        attached = shop.run_load("put", keys=leases, count=leases, order="shuffled", leased=True, value_bytes=ROW_BYTES)
        print_figures("leases, and s to grant them and to put their keys", leases, granted.elapsed_us / 1e6, attached.elapsed_us / 1e6)
    print_usage(shop.member)


def calls(shop):
    end = time.monotonic() + shop.options.seconds
    with shop.renewing(), shop.timing_calls() as call:
        call()
        while time.monotonic() < end:
            call()
    print_usage(shop.member)


def restart(shop):
    shop.member.stop(CALL_TIMEOUT_S)
    drop_from_cache(shop.member.data_dir.rglob("*"))
    start(shop.member)
    calls(shop)


def join(shop):
    """The new member is a learner, because a second voter would stop all writes until it has caught up."""
    first, second = shop.member, shop.new_member("second")

    def is_a_second_behind_at_most():
        committed = first.metric("etcd_server_proposals_committed_total")
        time.sleep(1)
        return (second.metric("etcd_server_proposals_applied_total") or 0) >= committed

    added = shop.keelctl("member", "add", second.name, f"--peer-urls={second.peer_url}", "--learner")[0]
    try:
        with shop.under_load():
            began, orders = time.monotonic(), shop.orders
            second.join(added)
            await_member(second, "the learner has data", lambda: second.metric("etcd_server_proposals_applied_total"))
            print_figures("s until the learner has its first state", time.monotonic() - began)
            await_member(second, "the learner has caught up", is_a_second_behind_at_most)
            print_figures("s until the learner has caught up", time.monotonic() - began)
            failures = re.findall(r"^etcd_network_snapshot_send_failures\S* (\S+)", first.fetch("/metrics")[1], re.MULTILINE)
            print_figures("snapshot transfers, complete and failed", second.metric("keel_snapshots_received_total"), sum(map(float, failures)))
        for member in (first, second):
            print_usage(member)
        shop.check_keys(second, orders)
    finally:
        if second.is_running():
            second.kill()
        shutil.rmtree(second.data_dir, ignore_errors=True)
        shop.keelctl("member", "remove", second.name)


def snapshot(shop):
    path, orders, restored = shop.cluster.directory / "snapshot.keel", shop.orders, shop.new_member("restored")
    with shop.under_load():
        print_figures("keelctl snapshot save: s, CPU s, and peak MiB", *shop.keelctl("snapshot", "save", "--rate=0", path)[1:])
        print_figures("the snapshot, MiB", path.stat().st_size / 2**20)
    print_usage(shop.member)
    shop.member.kill()
    shutil.rmtree(shop.member.data_dir)
    drop_from_cache([path])
    alone = f"{restored.name}={restored.peer_url}"
    flags = [f"--name={restored.name}", f"--data-dir={restored.data_dir}", f"--initial-cluster={alone}", "--initial-cluster-token=test",
             f"--initial-advertise-peer-urls={restored.peer_url}"]
    print_figures("keelctl snapshot restore: s, CPU s, and peak MiB", *shop.keelctl("snapshot", "restore", path, *flags, runner=restored.runner)[1:])
    restored.joined = {"initial-cluster": alone}
    start(restored)
    shop.check_keys(restored, orders)
    print_usage(restored)
    # The next section uses this member. Its snapshot lacks the later orders, and may have a claim or a lock that was held just then.
    shop.member, shop.orders = restored, orders
    with shop.connect() as client:
        client.write(delete(**prefix(keys)) for keys in (b"claims/", b"lock/"))


def expiry(shop):
    member, leases = shop.member, shop.options.leases
    member.stop(CALL_TIMEOUT_S)
    start(member)
    await_member(member, "the first lease has expired", lambda: shop.count_leased_keys(member) < leases)
    began = time.monotonic()
    with shop.timing_calls() as call, repeating(call, 0):
        await_member(member, "all leases have expired", lambda: shop.count_leased_keys(member) == 0)
        print_figures("s from the first expired lease to the last", time.monotonic() - began)
    print_usage(member)


def run_section(shop, section):
    """Returns whether the section has succeeded."""
    print(f"\n{section.__name__}", flush=True)
    try:
        if not shop.member.is_running():
            start(shop.member)
        section(shop)
        return True
    except Exception:  # pylint: disable=broad-except
        print(traceback.format_exc(), shop.cluster.log_ends(), sep="", flush=True)
        return False


def main():
    sections = {section.__name__: section for section in (calls, restart, join, snapshot, expiry)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for flag, program in (("--server", "keeld"), ("--client", "data-load"), ("--keelctl", "keelctl")):
        parser.add_argument(flag, default=program_path(program))
    parser.add_argument("--only", nargs="+", choices=sections, default=list(sections), help="run only these sections")
    parser.add_argument("--keys", type=int, default=100_000_000, help="the data is in TMPDIR, which must not be a tmpfs")
    parser.add_argument("--finished", type=int, default=100_000)
    parser.add_argument("--leases", type=int, default=0)
    parser.add_argument("--lease-ttl", type=int, default=60, help="in seconds; granting all leases must take less than a third of it")
    parser.add_argument("--memory-mib", type=int, default=4096, help="memory of each member, with its page cache; 0 is no limit")
    parser.add_argument("--write-mb", type=float, default=5, help="MB a second that are written beside the transfers")
    parser.add_argument("--seconds", type=float, default=15, help="length of the sections calls and restart")
    options = parser.parse_args()
    if options.keys < 100:
        parser.error("want at least 100 keys")
    if options.memory_mib and os.geteuid() != 0:
        parser.error("only root can limit the memory: use sudo, or --memory-mib=0")
    if not options.leases:
        del sections["expiry"]
    require(options.server, options.client, options.keelctl)
    print(f"load, on {describe_machine()}", flush=True)
    with Cluster(options.server, nodes=0, starts=False, extra=[STEADY_LEADER, f"--max-txn-ops={KEYS_PER_ORDER * ORDERS_PER_TXN}"]) as cluster:
        shop = Shop(cluster, options)
        load(shop)
        failed = [name for name, section in sections.items() if name in options.only and not run_section(shop, section)]
    if failed:
        sys.exit(f"bench: these sections have failed: {', '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
