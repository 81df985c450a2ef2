"""Lets two real versions meet: this tree, and the commit at which the formats were frozen.

The libraries of the earlier version write orders all the time, and none of their calls may fail. The tests in
tests/system/keeld cover what no real pair of versions has yet: a command that needs a higher cluster version."""

import contextlib
import filecmp
import itertools
import json

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, Cluster
from tests.support.repeating import repeating
from tests.support.settings import ROOT, program_path
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import REPLY_TIMEOUT_S
from tests.system.clients.tables_test import await_numbers, check_orders, create_shop, read_rows, send_orders
from tests.system.release.earlier_version import SAMPLES, EarlierVersion

# The first test builds the earlier version.
pytestmark = pytest.mark.timeout(5400)
LOG_KEPT_BYTES = 4 << 20
LARGE_VALUE = "v" * 1_000_000


@pytest.fixture(scope="module")
def earlier():
    return EarlierVersion()


class Operator:
    """Runs the cluster. A version is a function that returns the path of one of its programs."""

    def __init__(self, cluster, batches):
        self.cluster = cluster
        self.batches = batches  # grows with each batch of acknowledged orders
        self.stops = itertools.cycle(("kill", "stop"))

    def keelctl(self, version, *arguments):
        done = self.cluster.run_client(version("keelctl"), *PATIENT_CLIENT, *map(str, arguments))
        assert done.returncode == 0, (arguments, done.stderr)
        return done.stdout

    def await_orders(self):
        count = len(self.batches)
        wait_for("all libraries write further orders", lambda: len(self.batches) > count + 1, 2 * REPLY_TIMEOUT_S)

    def expect_equal_hashes(self, version):
        revision = json.loads(self.keelctl(version, "get", "none", "-w", "json"))["header"]["revision"]
        for member in self.cluster.members:
            wait_for(f"{member.name} has applied that revision", lambda member=member: member.has("large", LARGE_VALUE))
        hashes = json.loads(self.keelctl(version, "endpoint", "hashkv", f"--rev={revision}", "-w", "json"))
        assert [each["HashKV"]["hash"] for each in hashes] == [hashes[0]["HashKV"]["hash"]] * len(self.cluster.members)

    def make_leader(self, member, version):
        members = json.loads(self.keelctl(version, "member", "list", "-w", "json"))["members"]
        member_id = next(f"{each['ID']:x}" for each in members if each["name"] == member.name)
        wait_for(f"{member.name} leads", lambda: member.leads() or not self.cluster.run_client(version("keelctl"), "move-leader", member_id))

    def let_log_pass(self, absent):
        """Writes until the member can catch up only from a snapshot."""
        rest = self.cluster.others(absent)
        end = self.cluster.leader().last_index()
        wait_for("the others trim their logs", lambda: rest[0].put("large", LARGE_VALUE) and all(one.has_trimmed(end) for one in rest), 300)

    def install(self, version):
        """Installs the version on one member at a time. The first gets a snapshot from a leader of the other version,
        and then leads members of the other version. Every other member crashes instead of stopping."""
        for member in self.cluster.members:
            getattr(member, next(self.stops))()
            is_first = member is self.cluster.members[0]
            if is_first:
                self.let_log_pass(member)
            self.cluster.program = version("keeld")
            member.start()
            self.cluster.wait_healthy(timeout_s=180)
            self.await_orders()
            if is_first:
                assert member.metric("keel_snapshots_received_total") >= 1
                self.make_leader(member, version)
                self.await_orders()
            self.expect_equal_hashes(version)

    def save_snapshot(self, version, name):
        """Returns the file, and the orders that were acknowledged before it."""
        numbers = {item: number for batch in list(self.batches) for item, number in batch.items()}
        self.keelctl(version, "snapshot", "save", self.cluster.directory / name)
        return self.cluster.directory / name, numbers

    def await_archive(self, version, archive):
        assert self.cluster.members[0].put("last", "write")
        revision = json.loads(self.keelctl(version, "get", "none", "-w", "json"))["header"]["revision"]
        wait_for("the archive has all writes",
                 lambda: json.loads(self.keelctl(version, "archive", "status", archive, "-w", "json"))["lastRevision"] >= revision, 180)


def expect_restore(version, backup, numbers):
    """The version must restore the backup, serve these orders from it, and take a write."""
    with Cluster(version("keeld"), nodes=1, starts=False) as cluster:
        member = cluster.members[0]
        done = cluster.run_client(version("keelctl"), "restore", "--drill", str(backup), f"--name={member.name}", f"--data-dir={member.data_dir}",
                                  f"--initial-cluster={cluster.initial}", "--initial-cluster-token=test", endpoints=[member])
        assert done.returncode == 0, done.stderr
        cluster.start()
        rows = read_rows(member, "orders")
        assert numbers and {number: rows.get(number, {}).get("item") for number in numbers.values()} == {
            number: item for item, number in numbers.items()}
        assert not Gateway(member.endpoint).post("keel/tables/verify", name="orders").get("problems")
        assert member.has("large", LARGE_VALUE) and member.put("after", "the restore")


def test_the_samples_of_the_formats_are_those_of_the_frozen_commit(earlier):
    frozen = earlier.root / SAMPLES.relative_to(ROOT)
    names = sorted(path.name for path in SAMPLES.iterdir() if path.name != "commit")
    assert names and filecmp.cmpfiles(SAMPLES, frozen, names, shallow=False)[0] == names


def test_a_cluster_under_load_goes_to_this_version_and_back(earlier, tmp_path):
    old, new = earlier.program, program_path
    assert not filecmp.cmp(old("keeld"), new("keeld"), shallow=False), "both versions are the same program"
    flags = [f"--archive={tmp_path}", f"--log-kept-bytes={LOG_KEPT_BYTES}", "--log-level=debug"]
    with contextlib.ExitStack() as stack:
        drivers = earlier.start_drivers(stack)
        cluster = stack.enter_context(Cluster(old("keeld"), extra=flags))
        endpoints = [member.endpoint for member in cluster.members]
        create_shop(cluster.members[0])
        assert cluster.members[0].put("large", LARGE_VALUE)
        clients = [stack.enter_context(driver.connect(*endpoints, timeout_ms=1000 * REPLY_TIMEOUT_S)) for driver in drivers]
        watches = [stack.enter_context(client.create("watch", prefix="orders/")) for client in clients]
        sent = {}

        def write_orders():
            count = len(sent)
            send_orders(clients, sent)
            return await_numbers(dict(itertools.islice(sent.items(), count, None)))

        with repeating(write_orders, pause_s=0.2) as batches:
            operator = Operator(cluster, batches)
            operator.await_orders()
            snapshots = [operator.save_snapshot(old, "old.keel")]
            operator.install(new)
            snapshots.append(operator.save_snapshot(new, "new.keel"))
            operator.install(old)
            operator.await_orders()
        numbers = await_numbers(sent)
        operator.await_archive(old, tmp_path)
        # Leaders of both versions have written the archive. Until the cluster version rises, each reads all backups.
        for version, (backup, orders) in itertools.product((old, new), [*snapshots, (tmp_path, numbers)]):
            expect_restore(version, backup, orders)

        with repeating(write_orders, pause_s=0.2) as operator.batches:
            operator.install(new)
            operator.keelctl(new, "cluster", "upgrade")
            operator.await_orders()
        operator.expect_equal_hashes(new)
        numbers = await_numbers(sent)
        for member in cluster.members:
            check_orders(member, numbers)
        for watch in watches:
            wait_for("the watch has all orders", lambda watch=watch: len(watch.events()) >= len(numbers), REPLY_TIMEOUT_S)
            assert [int(event["kv"]["key"].rpartition("/")[2]) for event in watch.events()] == sorted(numbers.values())
        assert "alarms none" in operator.keelctl(new, "status")
