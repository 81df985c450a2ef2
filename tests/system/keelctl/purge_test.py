"""Tests `keelctl purge` by searching the members' disks for the addresses of deleted customers."""

import functools
import itertools
import json
import pathlib
import random
import re
import signal
import string

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, PATIENT_CLIENT, end_client, field
from tests.support.repeating import repeating
from tests.support.settings import ROOT
from tests.support.steady_cluster import SteadyCluster
from tests.system.backup.calls import wait_until_archived
from tests.system.feed import sides
from tests.system.keelctl.calls import CODES, KEELCTL, keelctl, run

pytestmark = pytest.mark.cluster(make=SteadyCluster, nodes=1)
# LevelDB leaves out the prefix that a key shares with its neighbour, and Snappy the repetitions within a block. Neither
# can hide all pieces of a random word, and the tests check that the search finds the words which must be there.
WORD_LETTERS, PIECE_LETTERS = 36, 12
ZEROS = bytes(1 << 16)


class Words:
    """Makes random words, and finds them in files."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.all = set()

    def new(self):
        word = "".join(self.random.choices(string.ascii_letters + string.digits, k=WORD_LETTERS))
        self.all.add(word)
        return word

    def find(self, directory, pattern="*"):
        pieces = {word[at:at + PIECE_LETTERS].encode(): word for word in self.all for at in range(0, WORD_LETTERS, PIECE_LETTERS)}
        found = set()
        for path in directory.rglob(pattern):
            try:
                with path.open("rb") as file:  # most of a segment is zeros
                    data = b"".join(block for block in iter(functools.partial(file.read, len(ZEROS)), b"") if block != ZEROS)
            except (IsADirectoryError, FileNotFoundError):
                continue
            for text in set(re.findall(rb"[A-Za-z0-9]{%d,}" % PIECE_LETTERS, data)):
                found.update(pieces.get(text[at:at + PIECE_LETTERS]) for at in range(len(text)))
        return found - {None}


def put_all(cluster, pairs):
    for first in range(0, len(pairs), 25):
        puts = (field(2, field(2, field(1, key.encode()) + field(2, value.encode()))) for key, value in pairs[first:first + 25])
        cluster.leader().call("/etcdserverpb.KV/Txn", b"".join(puts))


def add_customers(cluster, words, kind, count):
    """Writes words into indexed fields, small and large values, and the names of keys."""
    pairs = []
    for number in range(count):
        row = {"email": words.new() + "@example.com", "street": words.new(), "notes": ". " * (number % 2 * 400)}
        pairs += [(f"users/{kind}{number}", json.dumps(row)), (f"carts/{kind}/{words.new()}", "1")]
    put_all(cluster, pairs)


def add_and_delete(cluster, words, prefix="carts/"):
    put_all(cluster, [(prefix + words.new(), words.new()) for _ in range(20)])
    run(cluster, "del", prefix, "--prefix")


def purge(cluster, *flags, code=0):
    result = keelctl(cluster, *PATIENT_CLIENT, "purge", "--yes", "-w", "json", *flags)
    assert result.returncode == code, result.stdout + result.stderr
    report = json.loads(result.stdout)
    return sorted(report["purged"]), {(each["kind"], each["name"]): each["text"] for each in report["remaining"]}


def restart(cluster):
    for member in cluster.members:
        member.stop()
    cluster.start()


def writer(cluster):
    """Returns a function that writes a new key, and returns the key if the write was acknowledged."""
    numbers = itertools.count()

    def write():
        number = next(numbers)
        member = cluster.members[number % len(cluster.members)]
        return f"load/{number}" if member.put(f"load/{number}", "- " * (number % 2 * 200)) else None
    return write


def assert_has_keys(cluster, written):
    keys = set(written) - {None}
    for member in cluster.members:
        assert keys <= set(run(cluster, "get", "load/", "--prefix", "--keys-only", endpoints=[member]).split())


@pytest.mark.cluster(nodes=3)
def test_no_disk_keeps_a_deleted_customer_and_no_write_is_lost(cluster):
    erased, kept = Words(1), Words(2)
    run(cluster, "table", "create", "users", "--unique", "email")
    add_customers(cluster, erased, "gone", 300)
    add_customers(cluster, kept, "stays", 50)
    put_all(cluster, [("phone", erased.new())])
    restart(cluster)  # which writes SSTables
    for member in cluster.members:
        assert erased.find(member.data_dir / "wal") == erased.all
        assert len(erased.find(member.data_dir / "kv", "*.ldb")) >= len(erased.all) - 150  # the rest is in value files
        assert erased.find(member.data_dir / "kv") == erased.all
    run(cluster, "put", "phone", kept.new())
    run(cluster, "table", "update", "users", "gone1", f"name={erased.new()}")  # a session keeps the reply
    run(cluster, "del", "users/gone", "--prefix")
    run(cluster, "del", "carts/gone/", "--prefix", "--prev-kv", "--note", erased.new())

    watcher = cluster.start_client(KEELCTL, "watch", "phone")
    term = cluster.leader().metric("etcd_server_leader_changes_seen_total")
    with repeating(writer(cluster), 0.005) as written:
        assert purge(cluster) == (["n1", "n2", "n3"], {})
    assert None not in written
    assert cluster.leader().metric("etcd_server_leader_changes_seen_total") == term
    run(cluster, "put", "phone", "new")
    assert [watcher.stdout.readline() for _ in range(3)] == ["PUT\n", "phone\n", "new\n"]
    end_client(watcher)
    for member in cluster.members:
        assert erased.find(member.data_dir) == set()

    restart(cluster)
    for member in cluster.members:
        assert erased.find(member.data_dir) == set()
        assert kept.find(member.data_dir / "kv") == kept.all
    assert_has_keys(cluster, written)
    assert json.loads(run(cluster, "table", "verify", "users", "-w", "json"))["rows"] == 50


def test_it_asks_first_needs_root_and_names_the_copies_that_stay(keeld):
    with SteadyCluster(keeld, nodes=1, extra=[CHEAP_PASSWORDS]) as cluster:
        erased, kept = Words(3), Words(4)
        member = cluster.members[0]
        run(cluster, "history", "keep", "config/", "--for=1h")
        add_and_delete(cluster, kept, "config/")
        add_and_delete(cluster, erased)
        for command in ("user add root:r", "user grant-role root root", "user add ann:a", "role add keel-standby",
                        "user add site:s", "user grant-role site keel-standby"):
            run(cluster, *command.split())
        assert "--yes" in keelctl(cluster, "purge", stdin="").stderr
        run(cluster, "auth", "enable", "--yes")
        assert "permission denied" in keelctl(cluster, "purge", "--yes", "--user=ann:a").stderr
        assert "carts/" in run(cluster, "history", "carts/", "--user=root:r")

        copies = [member.data_dir / "before-2027", member.data_dir.with_name("n1.removed")]
        for copy in copies:
            copy.mkdir()
        purged, remaining = purge(cluster, "--user=root:r", code=CODES["error"])
        assert (purged, set(remaining)) == ([], {("member", "n1"), ("kept-history", "config/"), ("standby", "site")})
        assert all(str(copy) in remaining["member", "n1"] for copy in copies)
        assert erased.find(member.data_dir) == set()
        assert kept.find(member.data_dir) == kept.all


@pytest.mark.slow
def test_the_end_of_a_kept_history_lets_a_purge_erase_it(cluster):
    erased = Words(5)
    run(cluster, "history", "keep", "config/", "--for=1h")
    add_and_delete(cluster, erased, "config/")
    purge(cluster)
    assert erased.find(cluster.members[0].data_dir) == erased.all
    run(cluster, "history", "keep", "config/", "--off", "--yes")
    assert purge(cluster) == (["n1"], {})
    assert erased.find(cluster.members[0].data_dir) == set()


@pytest.mark.slow
@pytest.mark.cluster(nodes=3)
def test_an_absent_member_is_named_and_a_learner_is_purged(cluster):
    erased = Words(6)
    learner = cluster.new_member("n4")
    learner.join(cluster.add(learner, "--learner"))
    wait_for("the learner has started", lambda: learner.client_url in run(cluster, "member", "list", endpoints=cluster.members[:3]))
    add_and_delete(cluster, erased)
    absent = next(each for each in cluster.members[:3] if not each.leads())
    for member in absent, learner:
        wait_for("the member has the data", lambda one=member: erased.find(one.data_dir) == erased.all)
    absent.kill()
    purged, remaining = purge(cluster, code=CODES["error"])
    assert purged == [each.name for each in cluster.others(absent)]
    assert "again when it is back" in remaining["member", absent.name]
    for member in cluster.others(absent):
        assert erased.find(member.data_dir) == set()
    absent.start()
    cluster.wait_healthy([absent])
    assert purge(cluster) == (["n1", "n2", "n3", "n4"], {})
    assert erased.find(cluster.directory) == set()


@pytest.mark.slow
@pytest.mark.cluster(nodes=3)
def test_a_member_that_joins_during_the_purge_is_purged_too(cluster):
    erased = Words(16)
    add_and_delete(cluster, erased)
    with cluster.start_client(KEELCTL, *PATIENT_CLIENT, "purge", "--yes") as process:
        assert any("purging member" in line for line in process.stdout)
        process.send_signal(signal.SIGSTOP)
        try:
            learner = cluster.new_member("n4")
            learner.join(cluster.add(learner, "--learner"))
            wait_for("the learner has the data", lambda: erased.find(learner.data_dir) == erased.all)
            wait_for("the learner has started", lambda: learner.client_url in run(cluster, "member", "list", endpoints=cluster.members[:3]))
        finally:
            process.send_signal(signal.SIGCONT)
        output = process.stdout.read()
    assert process.returncode == 0 and erased.find(cluster.directory) == set(), output


@pytest.mark.slow
def test_a_failed_index_is_named_because_it_names_rows(cluster):
    put_all(cluster, [(f"users/{name}", '{"email": "a"}') for name in ("ann", "bob")])
    assert "users/ann" in keelctl(cluster, "table", "create", "users", "--unique", "email").stderr
    assert list(purge(cluster)[1]) == [("index", "users")]


@pytest.mark.slow
def test_the_log_stays_until_it_is_archived_and_the_backups_are_named(cluster, tmp_path):
    erased, member, archive = Words(7), cluster.members[0], tmp_path / "archive"
    archive.mkdir()
    run(cluster, "settings", "set", "archive-rehearsal-interval", "0")  # a rehearsal unpacks the backups
    run(cluster, "settings", "set", "archive", str(archive))
    wait_for("the archive has a base", lambda: member.metric("keel_archive_oldest_seconds"))
    wait_until_archived(cluster)
    archive.rename(tmp_path / "away")
    archive.write_text("")
    add_and_delete(cluster, erased)
    purged, remaining = purge(cluster, "--wait=5s", code=CODES["error"])
    assert purged == [] and "the archive lacks" in remaining["member", "n1"]
    assert erased.find(member.data_dir / "wal") == erased.all

    archive.unlink()
    (tmp_path / "away").rename(archive)
    purged, remaining = purge(cluster)
    assert purged == ["n1"] and re.search(r"until about \d{4}-", remaining["backups", str(archive)])
    assert erased.find(member.data_dir) == set()
    assert member.metric("keel_archive_gaps") == 0
    run(cluster, "archive", "verify", str(archive))
    assert all(word in run(cluster, "history", "carts/", f"--archive={archive}") for word in sorted(erased.all)[:2])


@pytest.mark.slow
def test_a_standby_goes_on_following_and_can_be_purged(cluster, keeld):
    erased = Words(8)
    with SteadyCluster(keeld, nodes=1) as standby:
        source, target = cluster.members[0], standby.members[0]
        copier = standby.start_client(KEELCTL, "standby", "follow", f"--from={source.endpoint}", f"--to={target.endpoint}",
                                      f"--work-dir={standby.directory}/work")
        standby.cleanup.callback(end_client, copier)
        wait_for("the first copy is complete", lambda: target.metric("keel_standby_complete_time_seconds"))
        add_and_delete(cluster, erased)
        purge(cluster)
        assert erased.find(target.data_dir) == erased.all
        assert purge(standby)[0] == ["n1"]
        assert erased.find(target.data_dir) == set()
        run(cluster, "put", "later", "1")
        target.await_values({"later": "1"})


@pytest.mark.slow
@pytest.mark.cluster(nodes=3)
def test_members_that_are_killed_during_the_purge_are_purged_after_their_restart(cluster):
    erased = Words(9)
    put_all(cluster, [(f"ballast/{number}", ". " * 10_000) for number in range(2_000)])
    add_and_delete(cluster, erased)
    with repeating(writer(cluster), 0.005) as written:
        command = cluster.start_client(KEELCTL, *PATIENT_CLIENT, "purge", "--yes")
        for _ in cluster.members:
            member = wait_for("a member makes its first copy", lambda: next(
                (each for each in cluster.members if len(list(each.data_dir.glob("kv/store-*"))) > 1
                 and each.log().count("event=directory_open") == 1), None), 120, pause_s=0.005)
            member.kill()
            member.start()
            cluster.wait_healthy()
        output = command.communicate(timeout=300)[0]
    assert command.returncode == 0, output
    assert erased.find(cluster.directory) == set()
    assert_has_keys(cluster, written)


@pytest.mark.slow
def test_the_statements_of_the_guide_erase_a_customer_in_postgresql(cluster, postgres):
    erased, kept = Words(10), Words(11)
    sides.create(cluster, "customers")
    sides.write(cluster, "customers", {1: {"email": erased.new(), "at": "2020-05-06"}, 2: {"email": kept.new()}})
    sides.catch_up(cluster, postgres, "customers")
    run(cluster, "table", "retire", "customers", "--before=at=90d", f"--to={postgres.url}", "--yes")
    sides.catch_up(cluster, postgres, "customers")
    postgres.psql(stdin="CHECKPOINT")
    assert erased.find(postgres.data_dir / "base") == erased.all
    guide = (pathlib.Path(ROOT) / "docs/guides/erase.md").read_text(encoding="utf-8")
    postgres.psql(stdin="".join(re.findall(r"```sql\n(.*?)```", guide, re.DOTALL)) + "CHECKPOINT;")
    assert erased.find(postgres.data_dir / "base") == set()
    assert kept.find(postgres.data_dir / "base") == kept.all
