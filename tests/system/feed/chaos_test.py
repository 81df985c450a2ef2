"""Kills the feed, the retirement, Keel's leader and PostgreSQL while customers buy, and then restores an earlier moment.

Meanwhile a reader in PostgreSQL checks that the money and the stock balance. The seed chooses the faults."""

import base64
import collections
import contextlib
import itertools
import json
import random
import re
import shutil
import signal
import subprocess
import sys
import time

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import CHEAP_PASSWORDS, PATIENT_ENVIRONMENT
from tests.support.repeating import repeating
from tests.support.settings import OPTIONS, ROOT, program_path
from tests.support.site import read_variables
from tests.system.backup.calls import succeeds, wait_until_archived, wait_until_voters
from tests.system.feed.books import TABLES, Auditor

WAIT_S = 180
STATES_MIN = 30
pytestmark = pytest.mark.cluster(starts=False, extra=[CHEAP_PASSWORDS, "--auto-compaction-retention=0"])


class Program:
    """A process that can be killed and started again. All its runs write to one log."""

    def __init__(self, log_path, command, variables):
        self.log_path, self.command, self.variables = log_path, command, variables
        self.process = None
        log_path.touch()

    def start(self, *more, stdout=None):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                [*self.command, *more], stdin=subprocess.PIPE, stdout=stdout or log, stderr=log, env=PATIENT_ENVIRONMENT | self.variables)

    def close(self):
        if self.process:
            self.process.kill()
            self.process.communicate()
        self.process = None

    def kill(self):
        assert self.process.poll() is None, f"{self.log_path.stem} has ended by itself"
        self.close()

    def wait(self):
        return wait_for_end(self.process, WAIT_S)

    def run(self, *more):
        self.start(*more)
        assert self.wait() == 0, f"{self.log_path.stem} has failed"
        self.close()

    def log(self):
        return self.log_path.read_text(errors="replace")


class Shop:
    """The cluster with its clients. The feeds may only read."""

    def __init__(self, cluster, postgres):
        self.cluster, self.postgres = cluster, postgres
        self.archive = cluster.directory / "archive"
        self.archive.mkdir()
        cluster.extra.append(f"--archive={self.archive}")
        cluster.start()
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            self.keelctl(*command.split())
        cluster.client_flags = ("--user=root:secret",)
        reader, writer = self.add_login("feed", "--read-only"), self.add_login("shop")
        keelctl, folder = program_path("keelctl"), cluster.directory
        self.feed, self.second_feed = (Program(folder / f"{name}.log", [keelctl, "feed", *TABLES, f"--to={postgres.url}"], reader)
                                       for name in ("feed", "second_feed"))
        self.retirement = Program(folder / "retirement.log", [keelctl, "table", "retire", "orders", "--before=shipped=1s", f"--to={postgres.url}", "--yes"], writer)
        self.customers = Program(folder / "customers.log", [sys.executable, "-B", "-m", "tests.system.feed.customers"],
                                 writer | {"PYTHONPATH": str(ROOT / "client/python")})
        self.load_numbers = itertools.count()
        self.programs = (self.feed, self.second_feed, self.retirement, self.customers)

    def keelctl(self, *arguments):
        """Repeats the command until it succeeds, because an election may end it."""
        def attempt():
            done = self.cluster.run_client(program_path("keelctl"), "--command-timeout=20s", *arguments)
            if done.returncode != 0 and not re.search("already exists|has been compacted", done.stderr):
                raise subprocess.SubprocessError(done.stderr)
            return done
        return wait_for(f"keelctl {arguments} succeeds", attempt, WAIT_S).stdout

    def add_login(self, name, *flags):
        folder = self.cluster.directory / f"login-{name}"
        self.keelctl("app", "add", name, f"--dir={folder}", *flags, *(f"--prefix={table}/" for table in TABLES))
        return read_variables(folder / "keel.env")

    def start_customers(self):
        with open(self.cluster.directory / "shipped", "ab") as shipped:
            self.customers.start(f"{OPTIONS.seed}/{next(self.load_numbers)}", stdout=shipped)

    def shipped(self):
        return set((self.cluster.directory / "shipped").read_text().split())

    def wait_for_shipments(self, count):
        goal = len(self.shipped()) + count
        wait_for(f"{count} more orders are shipped", lambda: self.customers.process.poll() is not None or len(self.shipped()) >= goal, WAIT_S)
        assert self.customers.process.poll() is None, "the customers have failed"

    def revision(self):
        return json.loads(self.keelctl("get", "none", "-w=json"))["header"]["revision"]

    def wait_for_feed(self):
        revision = self.revision()
        wait_for(f"PostgreSQL has revision {revision}",
                 lambda: self.postgres.value(f"SELECT revision >= {revision} FROM keel.keel_status") == "t", WAIT_S)

    def rows_in_keel(self):
        """Returns the table, the id, the revision and the data of each row."""
        rows = set()
        for table in TABLES:
            for kv in json.loads(self.keelctl("get", f"{table}/", "--prefix", "-w=json")).get("kvs", []):
                row_id = base64.b64decode(kv["key"]).decode().partition("/")[2].lstrip("0")
                rows.add(make_row(table, row_id, kv["mod_revision"], base64.b64decode(kv["value"])))
        return rows

    def rows_in_sql(self, statement=" UNION ALL ".join(f"SELECT '{table}', id, revision, data FROM keel.{table}" for table in TABLES)):
        return {make_row(*row) for row in self.postgres.query(statement)}

    def retired_rows(self):
        return self.rows_in_sql("SELECT 'orders', id, revision, data FROM keel.orders_retired")

    def stop_and_compare(self):
        """Ends the load, and compares both sides. A last write of the customers may still commit after their end."""
        self.customers.kill()
        revision = None
        while revision != (revision := self.revision()):
            self.wait_for_feed()
            in_sql, in_keel = self.rows_in_sql(), self.rows_in_keel()
        assert sorted(in_sql ^ in_keel)[:20] == [], "rows that only one side has"
        return len(in_keel)

    def log_ends(self):
        return "".join(f"---- the end of {each.log_path.name}\n{each.log()[-2500:]}" for each in self.programs)


def make_row(table, row_id, revision, data):
    return table, row_id, int(revision), json.dumps(json.loads(data), sort_keys=True)


class Nemesis:
    """Each fault ends before the next one begins, but the next one may meet the recovery."""

    def __init__(self, shop):
        self.shop = shop
        self.random = random.Random(OPTIONS.seed)
        self.retirement_random = random.Random(OPTIONS.seed)
        self.retirement_s = 0.5
        self.counts = collections.Counter()

    def pause(self, seconds_max=0.6):
        time.sleep(self.random.uniform(0, seconds_max))

    def kill_feed(self):
        for _ in range(3):
            self.shop.feed.kill()
            self.shop.feed.start()
            self.pause(0.4)

    def freeze_feed(self):
        self.shop.feed.process.send_signal(signal.SIGSTOP)
        self.pause(2)
        self.shop.feed.process.send_signal(signal.SIGCONT)

    def toggle_second_feed(self):
        second = self.shop.second_feed
        (second.kill if second.process else second.start)()

    def kill_leader(self):
        leader = self.shop.cluster.leader()
        leader.kill()
        self.pause()
        leader.start()
        self.shop.cluster.wait_healthy()

    def freeze_leader(self):
        leader = self.shop.cluster.leader()
        leader.freeze()
        self.pause(2)
        leader.wake()

    def kill_postgres(self):
        self.shop.postgres.kill()
        self.pause()
        self.shop.postgres.start()

    def kill_all_three(self):
        leader = self.shop.cluster.leader()
        for part in self.random.sample([self.shop.feed, leader, self.shop.postgres], 3):
            part.kill()
        leader.start()
        self.shop.feed.start()
        self.shop.postgres.start()
        self.shop.cluster.wait_healthy()

    def compact(self):
        self.shop.keelctl("compaction", str(self.shop.revision()))

    def force_repair(self):
        """Compacts changes that no feed has seen, and then disturbs the repair."""
        if self.shop.second_feed.process:
            self.shop.second_feed.kill()
        self.shop.feed.kill()
        self.shop.wait_for_shipments(5)
        self.compact()
        self.shop.feed.start()
        self.pause(0.4)
        self.random.choice([self.compact, self.kill_feed, self.kill_postgres, self.toggle_second_feed])()

    def retire(self):
        """Kills about half of the runs, at any stage. A run may also fail because of another fault, but it must not crash."""
        retirement = self.shop.retirement
        retirement.start()
        time.sleep(self.retirement_random.uniform(0, 2 * self.retirement_s))
        code = retirement.process.poll()
        retirement.close()
        assert code is None or code >= 0, "the retirement has crashed"
        self.retirement_s = min(self.retirement_s * (1.2 if code is None else 0.8), 5)
        self.counts["retirement " + {None: "killed", 0: "complete"}.get(code, "failed")] += 1

    def run(self, seconds):
        """Each round has every fault, and a slow machine finishes at least one round."""
        faults = [self.kill_feed, self.freeze_feed, self.toggle_second_feed, self.toggle_second_feed, self.kill_leader, self.freeze_leader,
                  self.kill_postgres, self.kill_all_three, self.compact, self.force_repair]
        end, done = time.monotonic() + seconds, 0
        while True:
            for fault in self.random.sample(faults, len(faults)):
                if done >= len(faults) and time.monotonic() >= end:
                    return
                fault()
                done += 1
                self.counts[fault.__name__] += 1
                if self.random.random() < 0.5:
                    self.shop.wait_for_feed()
                self.pause()


def restore(shop, revision):
    """Loses all disks, and starts a new cluster at the same addresses."""
    cluster, first = shop.cluster, shop.cluster.members[0]
    wait_until_archived(cluster)
    for member in cluster.members:
        member.kill()
        shutil.rmtree(member.data_dir)
    succeeds("restore", "--drill", shop.archive, f"--to={revision}", f"--name={first.name}", f"--data-dir={first.data_dir}",
             f"--initial-cluster={cluster.initial}", "--initial-cluster-token=again")
    cluster.start(initial_cluster_token="again")
    wait_until_voters(cluster)
    for member in cluster.members:
        member.joined = {"initial-cluster-token": "again"}


def survive_a_restore(shop):
    revision = shop.revision()
    retired = shop.retired_rows()
    shop.start_customers()
    shop.wait_for_shipments(30)
    shop.stop_and_compare()
    before = shop.rows_in_sql()
    restore(shop, revision)
    shop.start_customers()
    assert shop.feed.wait() not in (0, None), "the feed stops"
    flag = re.findall(r"--accept-cluster[ =]\w+", shop.feed.log())[-1].replace(" ", "=")
    shop.feed.close()
    shop.wait_for_shipments(10)
    shop.customers.kill()
    assert shop.rows_in_sql() == before, "the feed has changed rows before the operator has agreed"
    shop.feed.run(flag, "--once")
    set_aside = shop.rows_in_sql("SELECT table_name, id, revision, data FROM keel.keel_set_aside")
    kept = {(table, row_id, data) for table, row_id, _, data in shop.rows_in_sql()}
    lost = {row for row in before if (row[0], row[1], row[3]) not in kept}
    assert {row[0] for row in lost} == set(TABLES), "the tables in which the restore has lost rows"
    assert set_aside == lost and shop.retired_rows() == retired
    shop.feed.start()
    shop.start_customers()
    return set_aside


@pytest.fixture
def shop(cluster, postgres):
    with contextlib.ExitStack() as stack:
        made = Shop(cluster, postgres)
        for program in made.programs:
            stack.callback(program.close)
        yield made


@pytest.mark.parametrize("seconds, seconds_after_restore", [(20, 0), pytest.param(600, 60, marks=[pytest.mark.soak, pytest.mark.timeout(3600)])],
                         ids=["short", "ten_minutes"])
def test_the_books_balance_in_postgres_through_kills_and_a_restore(shop, seconds, seconds_after_restore):
    nemesis, auditor = Nemesis(shop), Auditor(shop.postgres)
    shop.start_customers()
    shop.wait_for_shipments(1)
    shop.feed.run("--once")
    shop.feed.start()
    with repeating(auditor.check, 0.02):
        with repeating(nemesis.retire, 0.5):
            nemesis.run(seconds)
            wait_for("the reader has seen many states", lambda: auditor.state_count >= STATES_MIN, WAIT_S)
            wait_for("rows are retired", shop.retired_rows, WAIT_S)
        if shop.second_feed.process:
            shop.second_feed.kill()
        print(f"equal: {shop.stop_and_compare()} rows; retired: {len(shop.retired_rows())}; shipped: {len(shop.shipped())}; revision: {shop.revision()}")
        assert shop.shipped() - {row[0] for row in shop.postgres.query("SELECT id FROM keel.orders_all")} == set(), "orders that both sides have lost"
        set_aside = survive_a_restore(shop)
        if seconds_after_restore:
            with repeating(nemesis.retire, 0.5):
                nemesis.run(seconds_after_restore)
        else:
            nemesis.force_repair()
        print(f"equal after the restore: {shop.stop_and_compare()} rows; set aside: {len(set_aside)}")
        revision = shop.revision()
        wait_for("the reader has checked the last state", lambda: auditor.revision >= revision, WAIT_S)
    assert shop.rows_in_sql("SELECT table_name, id, revision, data FROM keel.keel_set_aside") == set_aside, "a repair has changed the rows set aside"
    print(f"queries: {auditor.query_count}; states: {auditor.state_count}; faults: {dict(sorted(nemesis.counts.items()))}")
