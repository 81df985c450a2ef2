"""Tests `keelctl table export` and `table import`, and the queries that return all rows."""

import contextlib
import csv
import io
import json
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.steady_cluster import SteadyCluster
from tests.system.clients.direct import LossyCluster
from tests.system.keelctl.calls import KEELCTL, keelctl, run
from tests.system.keelctl.table_files import AWKWARD_ROWS, gateway_of, import_text, numbered_rows, put_rows, stored_rows

pytestmark = pytest.mark.cluster(make=SteadyCluster, nodes=1)


def to_lines(rows):
    return "".join(json.dumps(row) + "\n" for row in rows)


def count_rows(cluster):
    return int(run(cluster, "table", "query", "orders", "--count"))


@contextlib.contextmanager
def started(command):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def feed(process, rows):
    process.stdin.write(to_lines(rows))
    process.stdin.flush()


def test_an_export_and_an_import_give_equal_rows(cluster, tmp_path):
    put_rows(cluster, "orders", AWKWARD_ROWS)
    for kind in ("csv", "jsonl"):
        path = tmp_path / f"orders.{kind}"
        assert "Exported 7 rows" in run(cluster, "table", "export", "orders", "--output", str(path))
        command = cluster.client_command(KEELCTL, "table", "export", "orders", "--format", kind)
        assert subprocess.run(command, capture_output=True, check=True).stdout == path.read_bytes()
        for table in (kind, kind + "-piped", kind + "-new"):
            run(cluster, "table", "create", table)
        assert run(cluster, "table", "import", kind, str(path)) == f"Imported 7 rows into {kind}\n"
        subprocess.run(cluster.client_command(KEELCTL, "table", "import", kind + "-piped", "-", "--format", kind),
                       input=path.read_bytes(), check=True)
        # Unlike ==, the texts tell true from 1.
        for table in (kind, kind + "-piped"):
            assert json.dumps(stored_rows(cluster, table), sort_keys=True) == json.dumps(AWKWARD_ROWS, sort_keys=True)
        assert "Imported 0 rows into orders; 7 were there already" in run(cluster, "table", "import", "orders", str(path))
        run(cluster, "table", "import", kind + "-new", str(path), "--new-ids")
        assert numbered_rows(cluster, kind + "-new") == dict(enumerate(stored_rows(cluster, "orders").values(), 1))
    assert sorted(each.name for each in tmp_path.glob("orders.*")) == ["orders.csv", "orders.jsonl"]
    assert run(cluster, "table", "export", "orders", "--format=csv", "--fields=total,paid").startswith("id,total,paid\n1,7,true\n2,,false\n")


def test_the_columns_of_other_programs_have_one_type_each(cluster, tmp_path):
    run(cluster, "table", "create", "orders")
    text = ("\ufeffNo,zip,phone,paid,sex,total,sent\r\n"
            '1,10115,110,t,f,"5",2024-05-06 09:00:00+02\r\n\r\n'
            '2,01067,,f,f,"",2024-05-06 07:00:00.5\r\n'
            "3,1,1,t,f,many,\r\n"
            "4,1,1,t,f,1,tomorrow")
    result, refused = import_text(cluster, tmp_path / "o.csv", text, "--id-column=No", "--type=phone=string,sex=string",
                                  "--type=total=number", "--type=sent=time")
    assert list(refused) == [5, 6] and '"total"' in refused[5] and '"sent"' in refused[6]
    assert '"zip" is read as strings, because it has text on line 4' in result.stderr
    assert numbered_rows(cluster, "orders") == {
        1: {"zip": "10115", "phone": "110", "paid": True, "sex": "f", "total": 5, "sent": "2024-05-06T09:00:00+02:00"},
        2: {"zip": "01067", "paid": False, "sex": "f", "sent": "2024-05-06T07:00:00.5Z"}}
    for flag, words in (("--type=zop=string", "names no column"), ("--type=zip=text", "invalid --type"), ("--id-column=n", "names no column")):
        result, _ = import_text(cluster, tmp_path / "o.csv", text, flag)
        assert result.returncode != 0 and words in result.stderr


def test_an_import_names_each_refused_row_and_goes_on(cluster, tmp_path):
    run(cluster, "table", "create", "orders", "--unique", "email", "--index", "total")
    run(cluster, "table", "insert", "orders", '{"email": "old"}')
    lines = [('{"id": 1, "email": "changed"}', "different row"), ('{"id": 2, "email": "a"}', None), ('{"id": 3,', "no JSON"), ("", None),
             ('{"id": 4, "email": "a"}', "unique"), ('{"id": 5, "total": 1.5}', "is indexed"), ('{"id": 2, "email": "b"}', "different row"),
             (json.dumps({"id": 6, "text": "x" * 2**20}), "1 MiB"), (json.dumps({"id": 7, "text": "x" * 2**24}), "1 MiB"),
             ('{"email": "c"}', "no id"), ('{"id": [8]}', "neither"), ('{"email": "a", "id": 2}', None), ('{"id": 9}', None)]
    for _ in range(2):
        result, refused = import_text(cluster, tmp_path / "o.jsonl", "\n".join(line for line, _ in lines))
        assert result.returncode == 1 and "9 of 12 rows were refused" in result.stderr
        wanted = {number: why for number, (_, why) in enumerate(lines, 1) if why}
        assert list(refused) == list(wanted) and all(why in refused[number] for number, why in wanted.items()), refused
        assert numbered_rows(cluster, "orders") == {1: {"email": "old"}, 2: {"email": "a"}, 9: {}}
    text = b'id,note\n10,"two\nlines"\n11,"open\n12,"closed"\n13,a,b\n14,\xff\n15,5" disk\n16,"end'
    result, refused = import_text(cluster, tmp_path / "o.csv", text)
    assert list(refused) == [4, 6, 7, 9], refused
    assert list(numbered_rows(cluster, "orders").items())[3:] == [(10, {"note": "two\nlines"}), (12, {"note": "closed"}), (15, {"note": '5" disk'})]
    run(cluster, "queue", "create", "mail")
    assert "is a queue" in import_text(cluster, tmp_path / "o.jsonl", "{}", table="mail")[0].stderr


def test_the_next_number_follows_the_imported_ids(cluster, tmp_path):
    run(cluster, "table", "create", "orders")
    assert run(cluster, "table", "insert", "orders", "{}") == "1\n"
    import_text(cluster, tmp_path / "o.jsonl", to_lines({"id": number} for number in range(1001, 1101)))
    run(cluster, "del", "--prefix", "orders/")
    assert run(cluster, "table", "insert", "orders", "{}") == "1101\n"
    run(cluster, "table", "insert", "orders", "{}", "--id=2000")
    assert run(cluster, "table", "insert", "orders", "{}") == "2001\n"


def test_rows_without_ids_are_not_added_twice_from_a_changed_file(cluster, tmp_path):
    run(cluster, "table", "create", "orders", "--unique", "n")
    run(cluster, "table", "insert", "orders", '{"n": 0}')
    rows = [{"n": 0}, {"x": 1}, {"n": 0}, {"x": 1}]
    for name in ("a.jsonl", "renamed.jsonl"):
        result, refused = import_text(cluster, tmp_path / name, to_lines(rows))
        assert (result.returncode, list(refused), count_rows(cluster)) == (1, [1, 3], 3)
    for changed in ([{"n": 1}, *rows[1:]], [*rows[:2], {"n": 2}, rows[3]], rows[:2], rows[1:]):
        result, _ = import_text(cluster, tmp_path / "a.jsonl", to_lines(changed))
        assert result.returncode == 1 and "could add them twice" in result.stderr
    assert import_text(cluster, tmp_path / "a.jsonl", to_lines([{"n": 1}, {"n": 2}]))[0].returncode == 0
    for _ in range(2):
        assert import_text(cluster, tmp_path / "a.jsonl", to_lines([{"x": 1}]), "--name=more")[0].returncode == 0
    assert list(numbered_rows(cluster, "orders").values()) == [{"n": 0}, {"x": 1}, {"x": 1}, {"n": 1}, {"n": 2}, {"x": 1}]
    run(cluster, "del", "--prefix", "orders/")
    # The rows may have been retired, so an empty table does not make them new.
    result, _ = import_text(cluster, tmp_path / "a.jsonl", to_lines([{"x": 1}]), "--name=more")
    assert result.returncode != 0 and "the table is empty now" in result.stderr and count_rows(cluster) == 0
    assert import_text(cluster, tmp_path / "a.jsonl", to_lines([{"x": 1}]), "--name=again")[0].returncode == 0 and count_rows(cluster) == 1


def test_a_file_without_commas_or_without_a_header_is_refused(cluster, tmp_path):
    run(cluster, "table", "create", "orders")
    for text, words in (("id;item\n1;tea\n", "with commas"), ("1,tea\n2,cup\n", "add a header"), ("id,item\r1,tea\r", "CR alone")):
        result, _ = import_text(cluster, tmp_path / "a.csv", text)
        assert result.returncode == 1 and words in result.stderr and count_rows(cluster) == 0


@pytest.mark.cluster(make=lambda program, nodes: LossyCluster(program))
@pytest.mark.parametrize("has_ids", [False, True])
def test_an_import_survives_lost_replies_and_its_own_death(cluster, has_ids):
    run(cluster, "table", "create", "orders")
    rows = [{"n": number // 2} | ({"id": number} if has_ids else {}) for number in range(1, 3501)]
    command = [KEELCTL, f"--endpoints={cluster.endpoint}", "--command-timeout=120s", "table", "import", "orders", "-"]
    with started(command) as process:
        feed(process, rows[:1000])
        wait_for("the first rows arrive", lambda: count_rows(cluster) == 1000)
        with cluster.losing_replies():
            feed(process, rows[1000:2000])
            # The reply to the first transaction may be the one that is lost.
            with contextlib.suppress(AssertionError):
                wait_for("further rows arrive", lambda: count_rows(cluster) == 2000, 5)
        feed(process, rows[2000:3200])
        wait_for("the import goes on", lambda: count_rows(cluster) == 3000)
    assert "Imported 500 rows into orders; 3000 were" in run(cluster, "table", "import", "orders", "-", stdin=to_lines(rows))
    assert numbered_rows(cluster, "orders") == {number: {"n": number // 2} for number in range(1, 3501)}


def test_an_import_writes_its_rows_to_the_log_once(cluster):
    """A transaction that exceeds its first budget is logged and applied again, which takes nearly twice the time."""
    run(cluster, "table", "create", "orders", "--unique", "n", "--index", "user")
    before = cluster.members[0].last_index()
    run(cluster, "table", "import", "orders", "-", stdin=to_lines({"n": number, "user": "ann"} for number in range(10_000)))
    assert cluster.members[0].last_index() - before < 20


def test_of_two_imports_of_the_same_rows_one_stops(cluster):
    run(cluster, "table", "create", "orders")
    rows = [{"n": number} for number in range(2500)]
    with started(cluster.client_command(KEELCTL, "table", "import", "orders", "-")) as process:
        feed(process, rows[:1000])
        wait_for("the first rows arrive", lambda: count_rows(cluster) == 1000)
        run(cluster, "table", "import", "orders", "-", stdin=to_lines(rows))
        assert "another import" in process.communicate(to_lines(rows[1000:]))[1]
    assert list(numbered_rows(cluster, "orders").values()) == rows


@pytest.mark.slow
@pytest.mark.cluster(nodes=3)
def test_an_import_survives_the_death_of_the_leader(cluster):
    run(cluster, "table", "create", "orders")
    rows = [{"n": number} for number in range(30_000)]
    with started(cluster.client_command(KEELCTL, "table", "import", "orders", "-")) as process:
        for first in range(0, len(rows), 10_000):
            feed(process, rows[first:first + 10_000])
            leader = cluster.leader()
            leader.kill()
            leader.start()
            cluster.wait_healthy()
        assert process.communicate()[0] == "Imported 30000 rows into orders\n"
    assert list(numbered_rows(cluster, "orders").values()) == rows


@pytest.mark.cluster(extra=[f"--max-txn-read-bytes={8 << 20}"])
def test_a_result_that_exceeds_one_reply_is_read_at_one_revision(cluster, tmp_path):
    run(cluster, "table", "create", "orders", "--index", "user")
    ids = list(range(1, 501))
    run(cluster, "table", "import", "orders", "-", stdin=to_lines({"user": "ann", "text": "x" * 20_000} for _ in ids))
    query = ("table", "query", "orders", "user=ann")
    assert [int(row["ID"]) for row in csv.DictReader(io.StringIO(run(cluster, *query, "-w", "csv")))] == ids
    assert [row["id"] for row in json.loads(run(cluster, *query, "--limit=0", "--reverse", "-w", "json"))["rows"]] == ids[::-1]
    assert len(run(cluster, *query, "--limit=0").splitlines()) == 1 + len(ids)
    # The pipe is full long before the first page ends, so the export waits for the test.
    export = cluster.client_command(KEELCTL, "table", "export", "orders")
    with started(export) as whole, started(export) as overtaken:
        first = whole.stdout.readline()
        overtaken.stdout.readline()
        run(cluster, "table", "delete", "orders", "500")
        assert [json.loads(line)["id"] for line in [first, *whole.stdout]] == ids
        revision = gateway_of(cluster).put("other", "")
        gateway_of(cluster).compact(revision)
        assert "was compacted before all its rows were read" in overtaken.communicate()[1] and overtaken.returncode == 1
    path = tmp_path / "files/orders.csv"
    path.parent.mkdir()
    path.write_text("the last export")
    assert "was compacted" in keelctl(cluster, "table", "export", "orders", "--output", str(path), f"--rev={revision - 1}").stderr
    assert list(path.parent.iterdir()) == [path] and path.read_text() == "the last export"
