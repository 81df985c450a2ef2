"""Tests `keelctl table retire` with a real PostgreSQL."""

import datetime
import itertools
import json
import threading

import pytest

from tests.support import pages
from tests.support.cluster import PATIENT_CLIENT, STEADY_LEADER, Cluster
from tests.support.postgres import Postgres
from tests.system.feed.sides import COMMIT, accept_word, catch_up, create, rows_in_keel, rows_in_sql, running, through, write
from tests.system.keelctl.calls import keelctl, run

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
OLD, NEW = {"at": "2020-05-06T07:00:00Z"}, {"at": "2999-01-01T00:00:00Z"}


def retire(cluster, url, *arguments, before="at=90d", table="orders", stdin=""):
    return keelctl(cluster, *PATIENT_CLIENT, "table", "retire", table, "--before", before, "--to", url, *arguments, stdin=stdin)


def test_it_counts_asks_and_moves_only_old_rows_and_a_view_shows_all(cluster, postgres):
    create(cluster, "orders")
    yesterday = (datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=1)).isoformat()
    old = {1: OLD, 2: {"at": "2020-05-06"}, 3: {"at": 1_588_748_400_000}, 4: {"at": "2020-05-06 07:00:00.5"}}
    staying = {5: NEW, 6: {"at": yesterday}, 7: {}, 8: {"at": 1_588_748_400}, 9: {"at": "0001-01-01T00:00:00Z"}}
    write(cluster, "orders", {**old, **staying})
    run(cluster, "put", "orders/guest", json.dumps(OLD), "--ttl", "1h")
    everything = rows_in_keel(cluster, "orders")

    result = retire(cluster, postgres.url)
    assert result.returncode == 1 and "Rows to retire: 4 of 10" in result.stderr and "backups" in result.stderr
    assert "in that field: 3." in result.stderr and "TTL or a lease: 1." in result.stderr
    assert "Rows to retire: 1 of 10" in retire(cluster, postgres.url, before="at=2020-05-06T07:00:00Z").stderr
    assert "Rows to retire: 1 of 10" in retire(cluster, postgres.url, before="at=1588748401").stderr
    assert rows_in_keel(cluster, "orders") == everything and "No feed" in result.stderr
    assert postgres.value("SELECT to_regnamespace('keel')") == "", "a run that has moved nothing has claimed the schema"

    assert retire(cluster, postgres.url, stdin="y\n").stdout == "Retired 4 rows to keel.orders_retired in the database postgres on 127.0.0.1.\n"
    assert set(rows_in_keel(cluster, "orders")) == {*map(str, staying), "guest"}
    assert rows_in_sql(postgres, "orders_all") == {str(number): row for number, row in old.items()}
    catch_up(cluster, postgres, "orders")
    assert rows_in_sql(postgres, "orders_all") == everything
    assert json.loads(retire(cluster, postgres.url, "-y", "-w", "json", before="at=1h").stdout) == {"retired": 1, "changed": 0}
    assert rows_in_sql(postgres, "orders_all") == everything, "a row that the feed still has counts twice"
    catch_up(cluster, postgres, "orders")
    assert rows_in_sql(postgres, "orders_all") == everything and rows_in_sql(postgres, "orders") == rows_in_keel(cluster, "orders")
    assert run(cluster, "table", "insert", "orders", "{}") == "10\n"


def test_no_crash_or_change_loses_a_row(cluster, start_proxy):
    create(cluster, "orders")
    run(cluster, "settings", "set", "max-txn-ops", "100")  # too few for a whole batch
    write(cluster, "orders", {number: OLD for number in range(1, 301)})
    expected = rows_in_keel(cluster, "orders")
    has_rows, has_committed = threading.Event(), threading.Event()

    def note_rows(data):
        if b"unnest" in data:
            has_rows.set()

    # Without its own setting, the command would lose the commits of the last seconds in this crash.
    with Postgres(synchronous_commit="off", wal_writer_delay="10s") as postgres:
        def lose_the_commit(data):
            note_rows(data)
            if COMMIT in data and has_rows.is_set():
                raise OSError("lost")

        result = retire(cluster, through(start_proxy, postgres, before_sending=lose_the_commit), "--yes")
        assert result.returncode != 0 and "run the command again" in result.stderr and rows_in_keel(cluster, "orders") == expected

        def die_before_the_reply(data):
            if COMMIT in data and has_rows.is_set():
                has_committed.set()
                process.wait()

        has_rows.clear()
        url = through(start_proxy, postgres, before_sending=note_rows, before_replying=die_before_the_reply)
        with running(cluster, "table", "retire", "orders", "--before=at=1d", "--to", url, "--yes") as process:
            assert has_committed.wait(60)
        assert rows_in_keel(cluster, "orders") == expected and rows_in_sql(postgres, "orders_retired")

        changes = itertools.count()

        def change_rows_after_they_were_read(data):
            if b"unnest" in data and next(changes) == 0:
                write(cluster, "orders", {1: NEW, 2: {**OLD, "note": "late"}})

        result = retire(cluster, through(start_proxy, postgres, before_sending=change_rows_after_they_were_read), "--yes")
        assert "Retired 298 rows" in result.stdout and "changed meanwhile: 2." in result.stdout, result.stderr
        assert retire(cluster, postgres.url, "--yes").stdout.startswith("Retired 1 row ")
        postgres.kill()
        postgres.start()
        catch_up(cluster, postgres, "orders")
        assert rows_in_keel(cluster, "orders") == {"1": NEW}
        assert rows_in_sql(postgres, "orders_all") == {**expected, "1": NEW, "2": {**OLD, "note": "late"}}


def test_a_row_stays_unless_sql_has_an_equal_copy(cluster, postgres):
    create(cluster, "orders")
    write(cluster, "orders", {1: rb'{"at":"2020-01-01","text":"\u0000"}'})
    assert retire(cluster, postgres.url, "--yes").returncode == 0
    assert postgres.value("SELECT unparsed FROM keel.orders_retired") == r'{"at":"2020-01-01","text":"\u0000"}'
    revision = write(cluster, "orders", {2: OLD, 3: OLD})
    postgres.query(f"INSERT INTO keel.orders_retired (id, data, revision) VALUES ('2', '{{}}', {revision})")
    result = retire(cluster, postgres.url, "--yes")
    assert result.returncode == 1 and "new revisions" in result.stderr and list(rows_in_keel(cluster, "orders")) == ["2"]


def test_the_view_follows_the_feed_and_shows_no_version_that_a_restore_has_undone(cluster, postgres, keeld):
    create(cluster, "orders")
    catch_up(cluster, postgres, "orders")
    write(cluster, "orders", {1: {**OLD, "cents": 500}})
    snapshot = cluster.directory / "a.keel"
    run(cluster, "snapshot", "save", str(snapshot))
    write(cluster, "orders", {1: {**OLD, "cents": 0}})
    assert "No feed" not in retire(cluster, postgres.url, "--yes").stderr
    assert rows_in_sql(postgres, "orders_all") == {}
    catch_up(cluster, postgres, "orders")
    assert rows_in_sql(postgres, "orders_all") == {"1": {**OLD, "cents": 0}}
    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER, f"--restore-from={snapshot}"]) as restored:
        word = accept_word(retire(restored, postgres.url, "--yes"))
        assert retire(restored, postgres.url, "--yes", f"--accept-cluster={word}").stdout.startswith("Retired 1 row")
        catch_up(restored, postgres, "orders")
    assert rows_in_sql(postgres, "orders_all") == {"1": {**OLD, "cents": 500}}


def test_the_reference_saves_the_rows_that_were_retired_after_a_backup_of_postgres(cluster, postgres):
    create(cluster, "orders")
    write(cluster, "orders", {1: OLD, 2: NEW})
    postgres.query("CREATE PUBLICATION everything FOR ALL TABLES")
    catch_up(cluster, postgres, "orders")
    postgres.query("CREATE DATABASE backup TEMPLATE postgres")
    assert retire(cluster, postgres.url, "--yes").returncode == 0
    postgres.url = postgres.url.removesuffix("postgres") + "backup"
    statement, = (block.text for block in pages.read("docs/reference/feed.md") if block.language == "sql")
    postgres.query(statement)
    catch_up(cluster, postgres, "orders")
    assert rows_in_sql(postgres, "keel_set_aside") == {"1": OLD} and rows_in_sql(postgres, "orders") == {"2": NEW}


def test_mistakes_are_refused(cluster, postgres, keeld):
    create(cluster, "orders", "users")
    run(cluster, "queue", "create", "mails")
    write(cluster, "orders", {1: OLD}, users={1: OLD})
    postgres.query("CREATE SCHEMA keel; CREATE TABLE keel.users_all (mine int)")
    for options, words in (({"table": "mails"}, "is a queue"), ({"table": "ordres"}, "ordres"), ({"table": "users"}, "keel.users_all exists"),
                           ({"before": "ta=90d"}, "no row has"), ({"before": "at=2026"}, "no row has an integer"),
                           *(({"before": f"at={age}"}, "months or minutes") for age in ("6m", "1.5m", "6m15d")),
                           ({"before": "at"}, "invalid --before"), ({"before": "at=2026-02-30"}, "invalid --before")):
        result = retire(cluster, postgres.url, "--yes", **options)
        assert result.returncode != 0 and words in result.stderr, result.stderr
    assert "invalid --to" in retire(cluster, "-", "--yes").stderr
    catch_up(cluster, postgres, "orders")
    run(cluster, "settings", "set", "read-only", "true")
    assert retire(cluster, postgres.url, "--yes").returncode == 1 and not rows_in_sql(postgres, "orders_retired")
    with Cluster(keeld, nodes=1, starts=False) as other:
        other.start(initial_cluster_token="other")
        create(other, "orders")
        write(other, "orders", {1: OLD})
        assert "--accept-cluster" in retire(other, postgres.url, "--yes").stderr and rows_in_keel(other, "orders")
    assert rows_in_keel(cluster, "orders") and rows_in_keel(cluster, "users")
