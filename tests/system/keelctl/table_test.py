"""Tests `keelctl table` and `keelctl queue`, and that the commands which copy or revert keys leave the indexes right."""

import csv
import io
import json
import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.steady_cluster import SteadyCluster
from tests.system.console.calls import call
from tests.system.keelctl.calls import CODES, keelctl, run
from tests.system.keelctl.terminal import on_a_terminal

pytestmark = pytest.mark.cluster(make=SteadyCluster, nodes=1)
CREATE_ORDERS = ("table", "create", "orders", "--index", "user", "--index", "user,total", "--unique", "email")
ORDERS = [{"user": "ann", "total": 9, "email": "a@x"}, {"user": "bob", "total": 5}, {"user": "ann", "total": 3},
          {"user": "ann", "total": 5, "zip": "10115", "gift": True}]


@pytest.fixture
def destination(keeld):
    with SteadyCluster(keeld, nodes=1) as running:
        yield running


def as_json(cluster, *arguments):
    return json.loads(run(cluster, *arguments, "-w", "json"))


def fails(cluster, code, *arguments, **options):
    result = keelctl(cluster, *arguments, **options)
    assert result.returncode == CODES[code], f"keelctl {' '.join(arguments)}: {result.stdout}{result.stderr}"
    return result.stderr


def insert(cluster, row):
    return int(run(cluster, "table", "insert", "orders", json.dumps(row)))


def create_orders(cluster):
    run(cluster, *CREATE_ORDERS)
    assert [insert(cluster, row) for row in ORDERS] == [1, 2, 3, 4]


def ids(cluster, *arguments):
    return [row["id"] for row in as_json(cluster, "table", "query", "orders", *arguments)["rows"]]


def verify(cluster):
    """Returns the number of rows, whose indexes must be right."""
    return as_json(cluster, "table", "verify", "orders").get("rows", 0)


def revision(cluster):
    return str(as_json(cluster, "get", "x")["header"]["revision"])


def findings(cluster):
    output = keelctl(cluster, "doctor", "--watch-for=1ms", "-w", "json").stdout
    return {each["name"]: each["what"] for each in json.loads(output)}


def test_a_query_takes_values_bounds_and_a_cursor(cluster):
    create_orders(cluster)
    assert ids(cluster) == [1, 2, 3, 4]
    assert ids(cluster, "user=ann") == [1, 3, 4]
    assert ids(cluster, "user=ann", "--order-by", "total", "--reverse") == [1, 4, 3]
    for bounds, found in ((["total>=5"], [4, 1]), (["total>5"], [1]), (["total<=5"], [3, 4]), (["total>3", "total<9"], [4])):
        assert ids(cluster, "user=ann", *bounds) == found
    assert ids(cluster, "user=ann", "total=5") == [4]
    assert ids(cluster, "user=ann", 'total="5"') == []

    first = keelctl(cluster, "table", "query", "orders", "user=ann", "--limit", "2")
    assert first.stdout == "ID  email  total  user\n1   a@x    9      ann\n3          3      ann\n"
    cursor = re.search(r"--cursor (\S+)", first.stderr)[1]
    last = keelctl(cluster, "table", "query", "orders", "user=ann", "--cursor", cursor)
    assert (last.stdout, last.stderr) == ('ID  gift  total  user  zip\n4   true  5      ann   "10115"\n', "")

    assert "no complete index" in fails(cluster, "error", "table", "query", "orders", "zip=1")
    assert "no such table" in fails(cluster, "error", "table", "query", "users")
    assert "want field=value" in fails(cluster, "arguments", "table", "query", "orders", "total")
    assert "only that field" in fails(cluster, "arguments", "table", "query", "orders", "user>a", "total<3")
    assert "want keelctl table query <name>" in fails(cluster, "arguments", "table", "query")


def test_a_query_counts_chooses_fields_and_finds_missing_ones(cluster):
    create_orders(cluster)
    assert run(cluster, "table", "query", "orders", "--count") == "4\n"
    assert as_json(cluster, "table", "query", "orders", "user=ann", "--count") == {"count": 3}
    assert run(cluster, "table", "query", "orders", "user=bob", "--fields", "total,zip") == "ID  total\n2   5\n"
    assert ids(cluster, "email=null") == [2, 3, 4]
    assert as_json(cluster, "table", "query", "orders", "--limit=1")["cursor"].isalnum()


def test_create_revives_a_dropped_index_only_on_request(cluster):
    create_orders(cluster)
    run(cluster, "table", "drop", "orders", "--unique", "email", "--yes")
    again = keelctl(cluster, *CREATE_ORDERS)
    assert again.returncode == 0 and "add --revive" in again.stderr and "email" not in again.stdout
    assert "unique email" in run(cluster, *CREATE_ORDERS, "--revive")


def test_an_update_changes_only_its_fields(cluster):
    create_orders(cluster)
    changes = ("paid=true", "code=007", "price=9.99", 'tags=["a"]', 'zip="7"', f"big={2**63 - 1}", "--add", "total=-2", "--remove", "email", "--if", "total=9")
    row = {"user": "ann", "total": 7, "paid": True, "code": "007", "price": 9.99, "tags": ["a"], "zip": "7", "big": 2**63 - 1}
    assert json.loads(run(cluster, "table", "update", "orders", "1", *changes)) == row
    assert "expected value" in fails(cluster, "error", "table", "update", "orders", "1", *changes)
    assert as_json(cluster, "table", "query", "orders", "--limit=1")["rows"] == [{"id": 1, "value": row}]
    assert "name a change" in fails(cluster, "arguments", "table", "update", "orders", "1")
    assert "does not exist" in fails(cluster, "error", "table", "update", "orders", "=1", "total=1")

    assert run(cluster, "table", "insert", "orders", '{"email": "e@x"}', "--id", "eve") == "OK\n"
    assert as_json(cluster, "table", "update", "orders", "eve", "user=eve")["value"] == {"email": "e@x", "user": "eve"}
    assert ids(cluster, "email=e@x") == ["eve"]
    assert "unique index" in fails(cluster, "error", "table", "insert", "orders", '{"email": "e@x"}')


def test_every_command_takes_the_id_that_a_query_shows(cluster):
    run(cluster, *CREATE_ORDERS)
    keys = {0: f"{0:020}", 42: f"{42:020}", 2**63 - 1: f"{2**63 - 1:020}", "=42": "42", "==42": "=42", "042": "042", "=x": "=x", "=": "=",
            "true": "true", "-1": "-1", str(2**63): str(2**63), f"{2**63:020}": f"{2**63:020}"}
    for key in keys.values():
        run(cluster, "put", f"orders/{key}", json.dumps({"key": key}))
    assert {row["id"]: row["value"]["key"] for row in as_json(cluster, "table", "query", "orders")["rows"]} == keys
    assert {line.split()[0] for line in run(cluster, "table", "query", "orders").splitlines()[1:]} == set(map(str, keys))
    for row_id, key in keys.items():
        row = ("orders", "--", str(row_id))
        assert json.loads(run(cluster, "table", "get", "-w", "json", *row)) == {"id": row_id, "value": {"key": key}}
        assert run(cluster, "table", "delete", *row) == "OK\n"
        for verb in ("get", "delete"):
            assert "there is no row" in fails(cluster, "error", "table", verb, *row)
        run(cluster, "table", "insert", "orders", "{}", f"--id={row_id}")
        assert run(cluster, "get", f"orders/{key}") == f"orders/{key}\n{{}}\n"
    assert run(cluster, "table", "get", "orders", "42") == "{}\n"


def test_get_and_del_of_an_unpadded_number_name_the_command_for_the_row(cluster):
    create_orders(cluster)
    for command, verb, output in (("get", "get", ""), ("del", "delete", "0\n")):
        found, missing = (keelctl(cluster, command, key) for key in ("orders/1", "orders/9"))
        assert (found.returncode, found.stdout, missing.stderr) == (0, output, "")
        assert f"keelctl table {verb} orders 1\n" in found.stderr
    assert verify(cluster) == 4


def test_a_query_prints_csv(cluster):
    run(cluster, *CREATE_ORDERS)
    query = ("table", "query", "orders", "-w", "csv")
    assert run(cluster, *query) == "ID\n"
    insert(cluster, {"user": 'a "b",\n字', "total": 2**63 - 1, "a,b": [1, "x"]})
    insert(cluster, {"user": "", "zip": "007", "total": None})
    assert list(csv.reader(io.StringIO(run(cluster, *query)))) == [
        ["ID", "a,b", "total", "user", "zip"], ["1", '[1,"x"]', str(2**63 - 1), 'a "b",\n字', ""], ["2", "", "", "", "007"]]
    assert "--cursor" in keelctl(cluster, *query, "--limit=1").stderr
    assert "csv not supported" in fails(cluster, "feature", "table", "delete", "orders", "1", "-w", "csv")
    assert verify(cluster) == 2


def test_history_and_undo_name_the_key_of_a_deleted_row(cluster):
    run(cluster, *CREATE_ORDERS)
    insert(cluster, {"user": "ann"})
    run(cluster, "table", "delete", "orders", "1")
    for command in ("history", "orders/1"), ("undo", "orders/1", "--to-revision", "1"):
        assert f"orders/{1:020}" in keelctl(cluster, *command).stderr


def test_lists_for_people_have_keels_own_keys_only_on_request(cluster):
    create_orders(cluster)
    for command in (["tree"], ["history"], ["diff", "--from=1"]):
        for output in ("simple", "json"):
            hidden, wanted = (keelctl(cluster, *command, prefix, "-w", output) for prefix in ("", "__keel/"))
            assert not re.search("__keel|X19rZWVs", hidden.stdout) and "The prefix __keel/ shows them" in hidden.stderr
            assert re.search("__keel|X19rZWVs", wanted.stdout) and wanted.stderr == ""
    assert as_json(cluster, "tree")["keys"] == 4
    assert run(cluster, "history", "", "--limit=3").count("+ orders/") == 3
    run(cluster, "put", "__keel/releases/app/", "{}")
    assert "__keel" not in run(cluster, "get", "--tree", "")

    shown = on_a_terminal(cluster, "get", "--prefix", "", "--keys-only")
    assert (shown.count("orders/"), shown.count("__keel/")) == (4, 1), "only the note names the prefix"
    assert "__keel/counters/orders" in on_a_terminal(cluster, "get", "--prefix", "__keel/")
    assert "__keel/counters/orders" in run(cluster, "get", "--prefix", "", "--keys-only"), "a script gets all keys"


def test_create_waits_for_an_index_and_names_the_rows_that_fail_it(cluster):
    run(cluster, "table", "create", "orders")
    for first in range(0, 1000, 100):
        inserts = [{"request_insert": {"table": "orders", "value": f'{{"code": {n % 999}}}'}} for n in range(first, first + 100)]
        call(cluster.members[0], "keel/txn", {"success": inserts})
    assert run(cluster, "table", "create", "orders", "--index", "code,user").split()[4:] == ["orders", "1000", "code,user", "ready"]
    assert ids(cluster, "code=0") == [1, 1000]

    error = fails(cluster, "error", "table", "create", "orders", "--unique", "code")
    assert f"{1:020}" in error and f"{1000:020}" in error
    assert re.search("unique code +failed: ", run(cluster, "table", "list"))
    wait_for("doctor reports the index", lambda: "index-failed" in findings(cluster))
    run(cluster, "table", "update", "orders", "1000", "code=999")
    assert "--revive" in fails(cluster, "error", "table", "create", "orders", "--unique", "code")
    run(cluster, "table", "create", "orders", "--unique", "code", "--revive")
    assert [index["state"] for index in as_json(cluster, "table", "list", "orders")[0]["indexes"]] == ["ready", "ready"]
    assert verify(cluster) == 1000


def test_drop_asks_first_and_keeps_the_rows(cluster):
    create_orders(cluster)
    assert "add --yes" in fails(cluster, "error", "table", "drop", "orders", stdin="")
    assert "is not a queue" in fails(cluster, "error", "queue", "drop", "orders", "--yes")
    assert "one index" in fails(cluster, "arguments", "table", "drop", "orders", "--index=", "--yes")
    run(cluster, "table", "drop", "orders", "--unique", "email", stdin="y\n")
    assert [index["fields"] for index in as_json(cluster, "table", "list")[0]["indexes"]] == [["user"], ["user", "total"]]
    assert "keelctl del --prefix orders/" in run(cluster, "table", "drop", "orders", "--yes")
    assert as_json(cluster, "table", "list") == []
    assert as_json(cluster, "get", "--prefix", "orders/")["count"] == 4


def test_dead_letters_are_listed_and_retried(cluster):
    member, = cluster.members

    def depth():
        queue, = as_json(cluster, "queue", "list")
        return queue["ready"], queue["later"], queue["dead"]
    run(cluster, "queue", "create", "mail", "--max-attempts", "1", "--backoff", "1m")
    assert run(cluster, "queue", "enqueue", "mail", '{"to":"ann"}') == "1\n"
    assert run(cluster, "queue", "enqueue", "mail", '"later"', "--delay", "24h") == "2\n"
    call(member, "keel/txn", {"success": [{"request_enqueue": {"queue": "mail", "body": "0"}}] * 110})
    assert re.search(r"^mail +111 +1 +0 +\S+ +1 +1m0s$", run(cluster, "queue", "list"), re.MULTILINE)
    for _ in range(111):
        claimed = call(member, "keel/txn", {"success": [{"request_claim": {"queue": "mail", "duration_ms": 600_000}}]})
        task = claimed["responses"][0]["response_claim"]["task"]
        settle = {"queue": "mail", "number": task["number"], "claim": task["claim"], "action": "FAIL", "error": "it bounced"}
        call(member, "keel/txn", {"success": [{"request_settle": settle}]})
    assert depth() == (0, 1, 111)
    assert re.search(r'^1 +20\S+Z +1 +it bounced +\{"to":"ann"\}$', run(cluster, "queue", "dead", "mail"), re.MULTILINE)
    wait_for("doctor reports the dead letters", lambda: "mail (111)" in findings(cluster).get("dead-letters", ""))

    assert run(cluster, "queue", "retry", "mail", "1", "3") == "Retried 2 tasks.\n"
    fails(cluster, "error", "queue", "retry", "mail", "2")
    fails(cluster, "arguments", "queue", "retry", "mail")
    assert as_json(cluster, "queue", "retry", "mail", "--all") == {"retried": 109}
    assert depth() == (111, 1, 0)
    run(cluster, "queue", "drop", "mail", "--yes")
    assert run(cluster, "queue", "list") == "no queues\n"


def test_an_undo_restores_rows_and_never_lowers_the_counter(cluster):
    create_orders(cluster)
    good = revision(cluster)
    run(cluster, "table", "update", "orders", "1", "user=eve", "email=e@x")
    assert insert(cluster, {"user": "ann", "email": "a@x"}) == 5
    run(cluster, "table", "create", "orders", "--index", "zip")
    assert "__keel/tables/" not in run(cluster, "diff", "", "--from", good)
    assert "__keel/" not in run(cluster, "undo", "--prefix=", "--to", good, "--yes")
    assert (ids(cluster, "user=ann"), ids(cluster, "email=a@x"), ids(cluster, 'zip="10115"')) == ([1, 3, 4], [1], [4])
    assert verify(cluster) == 4
    assert insert(cluster, {}) == 6


def test_an_undo_restores_all_rows_but_one_whose_unique_value_a_newer_row_has(cluster):
    run(cluster, *CREATE_ORDERS)
    for first in range(1, 5001, 100):
        inserts = [{"request_insert": {"table": "orders", "value": f'{{"email": "{n}@x"}}'}} for n in range(first, first + 100)]
        call(cluster.members[0], "keel/txn", {"success": inserts})
    bad = as_json(cluster, "del", "--prefix", "orders/")["header"]["revision"]
    assert insert(cluster, {"email": "2500@x"}) == 5001
    newer = [insert(cluster, {"user": "new"}) for _ in range(30)]
    undo = ("undo", "orders/", f"--to={bad - 1}", f"--until={bad}", "--yes")
    for flags, restored in (([], 4999), (["--force"], 0)):
        result = keelctl(cluster, *undo, *flags)
        assert (verify(cluster), ids(cluster, "email=2500@x"), ids(cluster, "user=new")) == (5030, [5001], newer)
        assert result.returncode == CODES["error"] and "a table refused 1 key" in result.stderr
        assert result.stdout.startswith(f"Undo from revision {bad} back to {bad - 1}: {restored + 1} created.\n")
        assert re.search(f"^! orders/{2500:020} is left alone: .*unique index", result.stdout, re.MULTILINE)
        assert len(result.stdout.splitlines()) < 40
    run(cluster, "del", f"orders/{5001:020}")
    run(cluster, *undo)
    assert (verify(cluster), ids(cluster, "email=2500@x")) == (5030, [2500])


def test_an_undo_writes_a_row_again_whose_unique_value_it_frees_later(cluster):
    run(cluster, *CREATE_ORDERS)
    for row in ({"email": "a"}, {"email": "taken"}, {"email": "b"}, {"zip": [1]}):
        insert(cluster, row)
    good = revision(cluster)
    for row_id, change in (("1", "email=c"), ("2", "email=d"), ("3", "email=a"), ("4", "zip=1")):
        run(cluster, "table", "update", "orders", row_id, change)
    bad = revision(cluster)
    insert(cluster, {"email": "taken"})
    run(cluster, "table", "create", "orders", "--index", "zip")
    done = json.loads(keelctl(cluster, "undo", "orders/", "--to", good, "--until", bad, "--yes", "-w", "json").stdout)
    assert ["unique index" in one["reason"] for one in done["refused"]] == [True, False]
    assert [ids(cluster, f"email={email}") for email in ("a", "d", "b", "taken")] == [[1], [2], [3], [5]]


def test_a_delete_of_all_keys_keeps_the_table_and_can_be_undone(cluster):
    create_orders(cluster)
    run(cluster, "del", f"orders/{4:020}")
    good = revision(cluster)
    run(cluster, "del", "--prefix", "")
    assert (verify(cluster), ids(cluster, "user=ann")) == (0, [])
    run(cluster, "undo", "--prefix=", "--to", good, "--yes")
    assert (verify(cluster), ids(cluster, "user=ann")) == (3, [1, 3])
    assert insert(cluster, {}) == 5


def test_config_files_leave_out_definitions_indexes_and_counters(cluster):
    create_orders(cluster)
    assert "__keel" not in run(cluster, "get", "--tree", "")
    path = cluster.directory / "all.json"
    path.write_text('{"mode": "fast"}')
    for where in (["--prune", "--whole-store"], ["--prefix=orders/"], ["--prefix=orders/config/", "--prune"]):
        assert "has rows of the table orders" in keelctl(cluster, "apply", "-f", str(path), *where).stderr
    assert "__keel" not in run(cluster, "apply", "-f", str(path))
    assert verify(cluster) == 4
    assert insert(cluster, {}) == 5


def test_an_export_has_the_rows_and_an_import_indexes_them(cluster, destination):
    create_orders(cluster)
    inserts = [{"request_insert": {"table": "orders", "value": '{"user": "eve"}'}}] * 20  # their entries fill several pages
    call(cluster.members[0], "keel/txn", {"success": inserts})
    path = cluster.directory / "keys.jsonl"
    assert "Exported 25 keys" in run(cluster, "export", f"--output={path}")
    assert json.loads(path.read_text().splitlines()[0])["keys"] == 25
    run(destination, *CREATE_ORDERS)
    run(destination, "import", str(path))
    assert (verify(destination), ids(destination, "user=ann")) == (24, [1, 3, 4])
    assert insert(destination, {}) == 25


def test_an_import_does_not_lower_the_counter_of_a_table(cluster, destination):
    create_orders(cluster)
    run(destination, *CREATE_ORDERS)
    assert [insert(destination, {}) for _ in range(7)][-1] == 7
    run(destination, "del", "orders/", "--prefix")
    run(cluster, "export", f"--output={cluster.directory}/keys.jsonl")
    run(destination, "import", f"{cluster.directory}/keys.jsonl")
    assert insert(destination, {}) == 8


def test_a_user_who_may_only_write_can_import_a_table(cluster, destination):
    create_orders(cluster)
    run(cluster, "export", f"--output={cluster.directory}/keys.jsonl")
    for command in ("user add root:root", "user grant-role root root", "user add w:w", "role add w", "user grant-role w w"):
        run(destination, *command.split())
    run(destination, "role", "grant-permission", "w", "write", "", "--prefix")
    run(destination, "auth", "enable")
    assert "Imported 5 keys" in run(destination, "--user=w:w", "import", f"{cluster.directory}/keys.jsonl")
