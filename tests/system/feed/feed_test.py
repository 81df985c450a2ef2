"""Tests `keelctl feed` with a real PostgreSQL. A proxy in front of it lets each test act at an exact moment of the feed."""

import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import threading
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import CHEAP_PASSWORDS, PATIENT_ENVIRONMENT, STEADY_LEADER, Cluster
from tests.support.pages import shell_blocks
from tests.support.ports import free_ports
from tests.support.postgres import Postgres
from tests.system.feed.sides import (COMMIT, accept_word, await_revision, catch_up, compact, create, feed_once, rows_in_keel, rows_in_sql, running,
                                     through, write)
from tests.system.keelctl.calls import KEELCTL, keelctl, run

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, CHEAP_PASSWORDS])


def numbered(count, first=1, **fields):
    return {number: {"n": number, **fields} for number in range(first, first + count)}


def assert_equal(cluster, postgres, *tables):
    for table in tables:
        assert rows_in_sql(postgres, table) == rows_in_keel(cluster, table)


def set_aside(postgres):
    rows = postgres.query("SELECT id, data FROM keel.keel_set_aside WHERE set_aside_at IS NOT NULL AND table_name = 'orders' ORDER BY 1, revision")
    assert len(rows) == int(postgres.value("SELECT count(*) FROM keel.keel_set_aside"))
    return [(row_id, json.loads(data)) for row_id, data in rows]


def test_a_reader_follows_every_kind_of_change_and_serves_its_lag(cluster, postgres):
    create(cluster, "orders", "users", "secrets")
    write(cluster, "orders", numbered(3), users={"ann": {"city": "Köln"}})
    for command in ("user add root:root", "user grant-role root root", "user add feed:feed", "role add feed", "user grant-role feed feed",
                    "role grant-permission feed read orders/ --prefix", "role grant-permission feed read users/ --prefix", "auth enable"):
        run(cluster, *command.split())
    assert 'reading the table "secrets"' in feed_once(cluster, postgres.url, "--user=feed:feed", "orders", "secrets").stderr
    port = free_ports(1)[0]
    with running(cluster, "--user=feed:feed", "feed", "orders", "users", "--to", postgres.url, f"--listen-metrics=127.0.0.1:{port}") as feed:
        def lag_s():
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as page:
                return float(re.search(r"^keel_feed_lag_seconds (\S+)$", page.read().decode(), re.MULTILINE)[1])

        wait_for("the rows are in SQL", lambda: rows_in_sql(postgres, "users") == {"ann": {"city": "Köln"}})
        for command in ("table update orders 1 --add n=10", "table delete orders 2", 'put users/guest {} --ttl 1s', "table drop orders --yes",
                        'put orders/late {"n":4}', "put other 1"):
            reply = run(cluster, "--user=root:root", *command.split(), "-w", "json")
        await_revision(postgres, json.loads(reply)["header"]["revision"])
        assert rows_in_sql(postgres, "orders") == {"1": {"n": 11}, "3": {"n": 3}, "late": {"n": 4}}
        wait_for("the expired row has gone", lambda: list(rows_in_sql(postgres, "users")) == ["ann"])

        postgres.kill()
        wait_for("the lag grows", lambda: lag_s() > 2)
        run(cluster, "--user=root:root", "del", "--prefix", "orders/")
        postgres.start()
        wait_for("the lag falls", lambda: lag_s() < 2)
        wait_for("the rows have gone", lambda: not rows_in_sql(postgres, "orders"))
        wait_for("SQL knows the lag", lambda: postgres.value("SELECT lag < '2s' FROM keel.keel_status") == "t")
        feed.terminate()
        assert wait_for_end(feed, 30) == 0
    wait_for("the stored lag grows without a feed", lambda: postgres.value("SELECT lag > '2s' FROM keel.keel_status") == "t")
    assert "Delivered orders, users" in catch_up(cluster, postgres, "--user=feed:feed", "orders")


@pytest.mark.parametrize("encoding", ["UTF8", "SQL_ASCII"])
def test_no_row_stops_the_feed_or_loses_a_byte(cluster, encoding):
    table = "Shop/" + "long-name." * 10
    odd = {"nul": rb'{"a":"\u0000"}', "huge": b'{"a":1e999999}', "half": rb'{"a":"\ud800"}', "plain": b"no JSON", "empty": b""}
    binary = {"binary": b"\xff\0", "slash": rb"\x00"}
    good = {"quotes": rb'{"a":"\"\\,{}NULL \u00e9"}', "=7": b"{}", "7": b"{}", 7: b"{}", "NULL": b"{}", "": b"{}", b"\xff": b"{}", b"a\0": b"{}",
            r"\xff": b"{}", b"\xfe" * 899 + b"1": b"{}", b"\xfe" * 899 + b"2": b"{}", "large": json.dumps({"a": "x" * 1_000_000}).encode()}
    write(cluster, table, {**odd, **binary, **good})  # a table takes such values only if they are older than itself
    create(cluster, table)
    with Postgres(encoding) as postgres:
        catch_up(cluster, postgres, table)
        name = postgres.value("SELECT sql_name FROM keel.keel_tables")
        assert name.startswith("shop_long_name_")
        write(cluster, table, {"later": rb'{"b":"\u0000"}', "fine": b"{}"})
        catch_up(cluster, postgres, table)
        unparsed = dict(postgres.query(f"SELECT id, unparsed FROM keel.{name} WHERE data IS NULL AND unparsed IS NOT NULL"))
        assert unparsed == {"later": r'{"b":"\u0000"}', **{key: value.decode() for key, value in odd.items()},
                            **{key: r"\x" + value.hex() for key, value in binary.items()}}
        parsed = dict(postgres.query(f"SELECT id, data FROM keel.{name} WHERE unparsed IS NULL"))
        assert len(parsed) == len(good) + 1 and {"7", "=7", "==7", "NULL", "", r"\xff", r"\x6100", r"\x5c786666"} < set(parsed)
        assert json.loads(parsed["quotes"]) == json.loads(good["quotes"])


def test_a_copy_outlasts_the_history_and_its_own_death_and_appears_at_once(cluster, postgres, start_proxy):
    create(cluster, "orders", "users")
    write(cluster, "orders", numbered(4500), users=numbered(2100))
    commits, sent, visible, is_halfway = itertools.count(1), [], [], threading.Event()

    def change_both_sides_of_the_cursor(data):
        sent.append(data)
        if COMMIT not in data:
            return
        number = next(commits)
        visible.append(postgres.value("SELECT count(*) FROM pg_tables WHERE tablename IN ('orders', 'users')"))
        revision = write(cluster, "orders", {number: None, 15: {"n": -number}, 4400 + number: None, f"new{number}": {}}, users={1: {"n": -number}})
        if number == 5:
            is_halfway.set()
            feed.wait()
        elif number not in (1, 2, 6):  # the watches of a feed that has just started may not exist yet
            compact(cluster, revision)

    url = through(start_proxy, postgres, before_sending=change_both_sides_of_the_cursor)
    with running(cluster, "feed", "orders", "users", "--to", url) as feed:
        assert is_halfway.wait(120)
    result = feed_once(cluster, url, "orders", "users")
    assert result.returncode == 0 and "again" not in feed.said() + result.stderr, result.stderr
    assert set(visible) == {"0"} and len(visible) >= 8, "a part of the copy was visible"
    assert b"".join(sent).count(b'"2500","2501"') == 1, "the second feed has not resumed the copy"
    catch_up(cluster, postgres, "orders")
    assert_equal(cluster, postgres, "orders", "users")
    assert postgres.value("SELECT count(*) FROM keel.keel_copy") == "0"


def test_a_repair_writes_only_the_differences_and_keeps_the_users_objects(cluster, postgres):
    create(cluster, "orders")
    write(cluster, "orders", numbered(50))
    catch_up(cluster, postgres, "orders")
    postgres.query("CREATE VIEW total AS SELECT sum((data->>'n')::int) FROM keel.orders")
    untouched = postgres.value("SELECT xmin FROM keel.orders WHERE id = '50'")
    write(cluster, "orders", {1: None, 2: {"n": 1000}, 51: {"n": 51}})
    compact(cluster, write(cluster, "other", {1: b""}))
    assert "Copying all rows again" in catch_up(cluster, postgres, "orders")
    assert_equal(cluster, postgres, "orders")
    assert postgres.value("SELECT * FROM total") == str(sum(range(3, 52)) + 1000)
    assert postgres.value("SELECT xmin FROM keel.orders WHERE id = '50'") == untouched
    assert not set_aside(postgres)

    postgres.query("DELETE FROM keel.orders WHERE id = '7'; UPDATE keel.keel_feed SET position = NULL")
    catch_up(cluster, postgres, "orders")
    assert_equal(cluster, postgres, "orders")


def test_a_repair_of_a_table_that_was_empty_reads_no_row_again_and_again(cluster, postgres):
    create(cluster, "orders")
    catch_up(cluster, postgres, "orders")
    postgres.query("VACUUM ANALYZE")
    compact(cluster, write(cluster, "orders", numbered(5000)))
    assert "again" in catch_up(cluster, postgres, "orders")
    counts = "SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'orders' AND n_tup_ins = 5000"
    assert int(wait_for("PostgreSQL has counted the scans", lambda: postgres.value(counts))) < 100


def test_lost_commits_and_lost_replies_repeat_no_change_and_divide_no_transaction(cluster, postgres, start_proxy):
    create(cluster, "orders", "users")
    catch_up(cluster, postgres, "orders", "users")
    postgres.query("""CREATE TABLE seen (name text, revision bigint, xid bigint);
                      CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
                        'BEGIN INSERT INTO seen VALUES (TG_TABLE_NAME, NEW.revision, txid_current()); RETURN NULL; END';
                      CREATE TRIGGER note AFTER INSERT OR UPDATE ON keel.orders FOR EACH ROW EXECUTE FUNCTION note();
                      CREATE TRIGGER note AFTER INSERT OR UPDATE ON keel.users FOR EACH ROW EXECUTE FUNCTION note()""")
    state = {"has_rows": False, "losses": ["request", "reply"]}

    def lose(what, data):
        state["has_rows"] |= b"unnest" in data
        if COMMIT in data and state["has_rows"] and state["losses"][:1] == [what]:
            state.update(has_rows=False, losses=state["losses"][1:])
            raise OSError("lost")

    # These changes need several steps, and one table has nearly all of their bytes.
    revisions = [write(cluster, "orders", {number: {"text": "x" * 500_000}}, users={number: {}}) for number in range(1, 21)]
    url = through(start_proxy, postgres, before_sending=lambda data: lose("request", data), before_replying=lambda data: lose("reply", data))
    assert feed_once(cluster, url, "orders").returncode == 0 and not state["losses"]
    assert postgres.query("SELECT revision, count(*), count(DISTINCT xid) FROM seen GROUP BY 1 ORDER BY 1") == [[str(one), "2", "1"] for one in revisions]
    assert int(postgres.value("SELECT count(DISTINCT xid) FROM seen")) > 1


def test_a_second_feed_adds_its_table_waits_and_takes_over(cluster, postgres):
    create(cluster, "orders", "users")
    write(cluster, "orders", numbered(5), users=numbered(5))
    with running(cluster, "feed", "orders", "--to", postgres.url) as first:
        wait_for("the first feed follows", lambda: "Following orders." in first.said())
        with running(cluster, "feed", "users", "--to", postgres.url) as second:
            numbers = itertools.count(6)

            def find_waiting():
                await_revision(postgres, write(cluster, "orders", {next(numbers): {}}))
                return [feed for feed in (first, second) if "Another feed" in feed.said().splitlines()[-1]]

            waiting = wait_for("one feed waits", find_waiting, 60)[0]
            (first if waiting is second else second).kill()
            await_revision(postgres, write(cluster, "orders", {1: None}, users={1: None}))
    assert_equal(cluster, postgres, "orders", "users")
    postgres.query("DROP TABLE keel.users CASCADE")
    assert "Delivered orders up" in catch_up(cluster, postgres, "orders")


def test_a_single_run_that_loses_its_position_does_not_end_before_the_rows_are_there(cluster, postgres, start_proxy):
    create(cluster, "orders")
    write(cluster, "orders", numbered(5))
    transactions = itertools.count(1)

    def move_the_position(data):
        if b"BEGIN" in data and next(transactions) == 2:
            postgres.query("UPDATE keel.keel_feed SET position = NULL")

    assert feed_once(cluster, through(start_proxy, postgres, before_sending=move_the_position), "orders").returncode == 0
    assert_equal(cluster, postgres, "orders")


@pytest.mark.slow
def test_a_feed_that_freezes_within_its_transaction_does_not_stop_the_next_one(cluster, postgres, start_proxy):
    create(cluster, "orders")
    catch_up(cluster, postgres, "orders")
    write(cluster, "orders", {1: {"n": 1}})
    is_frozen = threading.Event()

    def freeze(data):
        if b"unnest" in data:
            frozen.send_signal(signal.SIGSTOP)
            is_frozen.set()

    with running(cluster, "feed", "orders", "--to", through(start_proxy, postgres, before_sending=freeze)) as frozen:
        assert is_frozen.wait(60)
        write(cluster, "orders", {1: {"n": 2}})
        catch_up(cluster, postgres, "orders")
        frozen.send_signal(signal.SIGCONT)
        await_revision(postgres, write(cluster, "other", {1: b""}))
    assert_equal(cluster, postgres, "orders")


def test_after_a_restore_it_stops_and_then_sets_the_lost_rows_aside(cluster, postgres, keeld, start_proxy):
    create(cluster, "orders")
    write(cluster, "orders", numbered(40))
    snapshot = cluster.directory / "a.keel"
    run(cluster, "snapshot", "save", str(snapshot))
    write(cluster, "orders", {1: {"n": 100}, 2: None, 41: {"n": 41}})
    catch_up(cluster, postgres, "orders")
    before = rows_in_sql(postgres, "orders")
    # A repair gets as far as its first page, which has a write that SQL does not show yet.
    write(cluster, "orders", {3: {"n": 300}})
    compact(cluster, write(cluster, "other", {1: b""}))
    pages, is_second_page = itertools.count(1), threading.Event()

    def stop_at_the_second_page(data):
        if b"INSERT" in data and b"unnest" in data and next(pages) == 2:
            is_second_page.set()
            feed.wait()

    with running(cluster, "feed", "orders", "--to", through(start_proxy, postgres, before_sending=stop_at_the_second_page)) as feed:
        assert is_second_page.wait(60)

    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER, f"--restore-from={snapshot}"]) as restored:
        word = accept_word(feed_once(restored, postgres.url, "orders"))
        assert accept_word(feed_once(restored, postgres.url, "orders", "--accept-cluster=yes")) == word
        assert rows_in_sql(postgres, "orders") == before
        catch_up(restored, postgres, "orders", "--schema=other")
        assert "keel.keel_set_aside: 3." in catch_up(restored, postgres, "orders", f"--accept-cluster={word}")
        assert_equal(restored, postgres, "orders")
        lost = [("1", {"n": 100}), ("3", {"n": 300}), ("41", {"n": 41})]
        assert set_aside(postgres) == lost
        # The flag is used up: a later repair sets nothing aside, and the old cluster is not accepted.
        write(restored, "orders", {5: None})
        compact(restored, write(restored, "other", {1: b""}))
        assert "again" in catch_up(restored, postgres, "orders", f"--accept-cluster={word}")
        assert set_aside(postgres) == lost
        assert accept_word(feed_once(cluster, postgres.url, "orders", f"--accept-cluster={word}")) != word

        result = bring_back(restored, postgres)
        assert result.stderr.count("a different row") == 2 and rows_in_keel(restored, "orders")["41"] == {"n": 41}, result.stderr


def bring_back(cluster, postgres, retired=False):
    """Runs the commands of the reference, which import the lost or the retired rows."""
    choose_lost, choose_retired, write_and_import = shell_blocks("docs/reference/feed.md", __file__)
    script = (choose_retired if retired else choose_lost).script + "\n" + write_and_import.script.replace("psql reports", "psql postgres")
    environment = dict(PATIENT_ENVIRONMENT, KEELCTL_ENDPOINTS=cluster.members[0].endpoint, PATH=f"{os.path.dirname(KEELCTL)}:{os.environ['PATH']}")
    return subprocess.run(["bash", "-ec", script], cwd=cluster.directory, env=postgres.environment(environment), capture_output=True, text=True, check=False)


def test_the_documented_commands_bring_back_only_the_newest_rows_and_skip_none_in_silence(cluster, postgres):
    def lose(rows):
        write(cluster, "orders", rows)
        catch_up(cluster, postgres, "orders")
        write(cluster, "orders", dict.fromkeys(rows))
        postgres.query("UPDATE keel.keel_feed SET position = NULL, generation = generation + 1")
        catch_up(cluster, postgres, "orders")

    create(cluster, "orders")
    lose({1: {"v": "old"}, 2: {"v": "deleted on purpose"}})
    wanted = {1: {"v": "new"}, 3: {"_id": "its own", "__ID": 7, "text": 'a\\"\n'}, 4: {}}
    lose({**wanted, 5: {"v": "\0"}, b"\xff": {}})
    result = bring_back(cluster, postgres)
    assert result.returncode == 1 and "2 of 5 rows were refused" in result.stderr, result.stderr
    assert rows_in_keel(cluster, "orders") == {str(number): row for number, row in wanted.items()}

    write(cluster, "orders", dict.fromkeys(wanted))
    for day in "2020-01-01", "2020-01-02":
        write(cluster, "orders", {6: {"at": day}})
        run(cluster, "table", "retire", "orders", "--before=at=90d", f"--to={postgres.url}", "--yes")
    catch_up(cluster, postgres, "orders")
    assert bring_back(cluster, postgres, retired=True).returncode == 0 and rows_in_keel(cluster, "orders") == {"6": {"at": "2020-01-02"}}


def test_a_cluster_that_has_gone_back_stays_refused_after_it_has_caught_up(cluster, postgres):
    create(cluster, "orders")
    member, = cluster.members
    member.stop()
    shutil.copytree(member.data_dir, cluster.directory / "old")
    cluster.start()
    for number in (1, 2):
        write(cluster, "orders", {number: {"n": "lost"}})
    catch_up(cluster, postgres, "orders")
    member.stop()
    shutil.rmtree(member.data_dir)
    shutil.move(cluster.directory / "old", member.data_dir)
    cluster.start()
    word = accept_word(feed_once(cluster, postgres.url, "orders"))
    for _ in range(3):
        write(cluster, "orders", {1: {"n": "new"}})
    assert accept_word(feed_once(cluster, postgres.url, "orders", f"--accept-cluster={word.split('@')[0]}")) == word
    catch_up(cluster, postgres, "orders", f"--accept-cluster={word}")
    assert_equal(cluster, postgres, "orders")
    assert set_aside(postgres) == [("1", {"n": "lost"}), ("2", {"n": "lost"})]


def test_mistakes_are_refused_and_touch_no_table_of_the_user(cluster, postgres):
    create(cluster, "orders", "orders_all", "a-b", "a.b", "keel_copy")
    postgres.query("CREATE TABLE public.orders AS SELECT 'mine' AS id")
    postgres.query("CREATE DATABASE latin ENCODING LATIN1 TEMPLATE template0")
    for url, arguments, words in (
            (postgres.url, ["orders", "--schema=public"], "public.orders exists"),
            (postgres.url, ["a-b", "a.b"], "would share a name"),
            (postgres.url, ["orders", "orders_all"], "would share a name"),
            (postgres.url, ["keel_copy"], "keel.keel_copy exists"),
            (postgres.url, ["ordres"], "ordres"),
            (postgres.url, ["orders", "--schema=My Schema"], "invalid --schema"),
            (postgres.url, ["orders", "--from=1"], "--from is only for"),
            (postgres.url.replace("keel@", "nobody:hush@"), ["orders"], "does not exist"),
            (postgres.url.removesuffix("postgres") + "latin", ["orders"], "LATIN1"),
            ("postgresql://me:a@hush@host/db", ["orders"], "invalid --to"),
            ("postgresql://me:hush/a@host/db", ["orders"], "invalid --to"),
            ("mysql://me:hush@host/db", ["orders"], "invalid --to"),
            ("-", ["orders", "--from=1"], "invalid position")):
        result = feed_once(cluster, url, *arguments)
        assert result.returncode != 0 and words in result.stderr and "hush" not in result.stderr and "Trying" not in result.stderr, result.stderr
    assert "add --to" in keelctl(cluster, "feed", "orders").stderr
    assert postgres.query("SELECT tablename FROM pg_tables WHERE schemaname IN ('keel', 'public')") == [["orders"]]
    assert postgres.value("SELECT * FROM public.orders") == "mine"


@pytest.mark.slow
def test_a_feed_that_has_never_reached_a_side_gives_up(cluster, postgres):
    create(cluster, "orders")
    with running(cluster, "feed", "orders", "--to=postgresql://127.0.0.1:1/db") as without_postgres, \
            running(cluster, "feed", "orders", "--to", postgres.url, "--endpoints=127.0.0.1:1", "--command-timeout=1s") as without_keel:
        for feed in without_postgres, without_keel:
            assert wait_for_end(feed, 120) and "Trying again" in feed.said()


def read_lines(cluster, *arguments):
    result = feed_once(cluster, "-", "orders", "users", *arguments)
    assert result.returncode == 0, result.stderr
    return [json.loads(line) for line in result.stdout.splitlines()]


def apply_lines(lines):
    rows = {}
    for line in lines:
        if line["op"] == "reset":
            rows.clear()
        elif line["op"] == "put":
            rows[line["table"], line["id"]] = line["data"]
        elif line["op"] == "delete":
            rows.pop((line["table"], line["id"]), None)
    return rows


def test_json_lines_resume_after_any_line(cluster):
    def keels_rows():
        return {(table, row_id): data for table in ("orders", "users") for row_id, data in rows_in_keel(cluster, table).items()}

    create(cluster, "orders", "users")
    write(cluster, "orders", numbered(3), users={"ann": b'{\n"a": 1\r\n}'})
    copy = read_lines(cluster)
    assert [line["op"] for line in copy] == ["reset", "put", "put", "put", "put", "commit"] and apply_lines(copy) == keels_rows()
    write(cluster, "users", {"bob": {}, "ann": None}, orders={1: None, 3: {"n": 30}, 4: {}})
    last = write(cluster, "orders", {2: {"n": 20}})
    changes = read_lines(cluster, f"--from={copy[-1]['position']}")
    assert len(changes) == 7 and changes[-1] == {"op": "commit", "revision": last, "position": changes[-1]["position"]}
    for at, line in enumerate(changes[:-1]):
        assert read_lines(cluster, f"--from={line['position']}") == changes[at + 1:]
    # A copy that resumes has changes on both sides of its cursor, and can be resumed again among them.
    for at, line in enumerate(copy):
        assert apply_lines(copy[:at + 1] + read_lines(cluster, f"--from={line['position']}")) == keels_rows()
    rest = read_lines(cluster, f"--from={copy[3]['position']}")
    for at, line in enumerate(rest[:-1]):
        assert read_lines(cluster, f"--from={line['position']}") == rest[at + 1:]

    compact(cluster, last)
    again = read_lines(cluster, f"--from={copy[-1]['position']}")
    assert again[0]["op"] == "reset" and apply_lines(copy + again) == keels_rows()
    assert "other tables" in feed_once(cluster, "-", "orders", f"--from={again[-1]['position']}").stderr
    assert "restored" in feed_once(cluster, "-", "orders", "users", f"--from=f{again[-1]['position']}").stderr
    with open("/dev/full", "wb") as full:
        result = subprocess.run(cluster.client_command(KEELCTL, "feed", "orders", "--to", "-"), stdout=full, stderr=subprocess.PIPE, check=False)
    assert result.returncode == 1 and b"could not write" in result.stderr
