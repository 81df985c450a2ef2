"""Tests keelctl apply, get --tree, schema and render with real members, and schemas with etcdctl."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys

import pytest
import yaml

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, field
from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.tls_cluster import PASSWORD, USER, client_flags
from tests.system.keelctl.calls import ETCD, KEELCTL, keelctl, run

pytestmark = [pytest.mark.cluster(make=SteadyCluster),
              pytest.mark.usefixtures("three_client_threads")]
CONFIG = {"db": {"host": "db.example", "port": 5432}, "motd": "two\nlines\n", "none": None, "on": "no", "名字": "é",
          "servers": [{"name": "a", "tags": ["1", 2]}], "empty": {}}
SCHEMA = {"type": "object", "required": ["db"], "properties": {"db": {
    "required": ["host", "port"], "additionalProperties": False,
    "properties": {"host": {"type": "string"}, "port": {"type": "integer", "maximum": 65535}}}}}
# It logs its start with two variables and each HUP with its file, and exits with 7 at TERM.
PROGRAM = """
import os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGHUP, signal.SIGTERM, signal.SIGUSR1})
print("started", os.environ.get("DB_HOST"), os.environ.get("HOME"), flush=True)
while (number := signal.sigwait({signal.SIGHUP, signal.SIGTERM, signal.SIGUSR1})) != signal.SIGTERM:
    print(signal.Signals(number).name, open(sys.argv[1]).read(), flush=True)
sys.exit(7)
"""


def write(cluster, name, content):
    path = cluster.directory / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content if isinstance(content, bytes) else (content if isinstance(content, str) else json.dumps(content)).encode())
    return str(path)


def fails(result, *parts):
    assert result.returncode > 0, f"{result.args} fails: {result.stdout}"
    for part in parts:
        assert part in result.stdout + result.stderr


def revision(cluster):
    return json.loads(run(cluster, "get", "x", "-w", "json"))["header"]["revision"]


def tree(cluster, prefix, *more):
    return json.loads(run(cluster, "get", "--tree", prefix, "-o", "json", *more))


def apply(cluster, prefix, content, *more, **options):
    return keelctl(cluster, "apply", "-f", "-", "--prefix", prefix, *more, stdin=json.dumps(content, ensure_ascii=False), **options)


def has_ended(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True


@contextlib.contextmanager
def rendering(cluster, *arguments, wrapper=()):
    """Runs render, and yields it with a function that waits for a text in its output."""
    log = cluster.directory / "render.log"
    command = [*wrapper, *cluster.client_command(KEELCTL, "render", "--wait=1ms", *arguments)]
    with open(log, "wb") as out, subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=ENVIRONMENT) as process:
        try:
            yield process, lambda text: wait_for(f"render prints {text!r}", lambda: text in log.read_text(), 60)
        except AssertionError:
            print(log.read_text())
            raise
        finally:
            process.send_signal(signal.SIGCONT)
            process.terminate()


@pytest.mark.cluster(nodes=1)
def test_apply_previews_writes_one_revision_and_prunes(cluster):
    path = write(cluster, "app.yaml", yaml.safe_dump(CONFIG))
    lease = run(cluster, "lease", "grant", "600").split()[1]
    for words in (("app/old", "1"), ("app/db/port", "1"), ("apple", "1"), ("app/alive", "1", f"--lease={lease}")):
        run(cluster, "put", *words)
    before = revision(cluster)
    preview = run(cluster, "apply", "-f", path, "--prefix", "app", "--prune", "--dry-run")
    for part in ("- app/old", "~ app/db/port", "+ 5432", "7 created, 1 changed, 1 deleted", "not pruned: 1"):
        assert part in preview
    assert revision(cluster) == before
    run(cluster, "apply", "-f", path, "--prefix", "app")
    assert tree(cluster, "app") == {**CONFIG, "old": 1}
    run(cluster, "apply", "-f", path, "--prefix", "app", "--prune")
    assert "no changes" in run(cluster, "apply", "-f", path, "--prefix", "app", "--prune")
    assert revision(cluster) == before + 2
    assert yaml.safe_load(run(cluster, "get", "--tree", "", "-o", "yaml")) == {"app": CONFIG, "apple": 1}
    saved = keelctl(cluster, "get", "--tree", "app")
    assert "keys with a lease or TTL, left out: 1" in saved.stderr
    assert "no changes; keys with a lease or TTL, not pruned: 1" in run(cluster, "apply", "-f", "-", "--prefix", "app", "--prune", stdin=saved.stdout)
    assert run(cluster, "render", "--env=app", "--once", "--exec=echo $ALIVE") == "1\n"
    assert tree(cluster, "app/db", f"--rev={before}") == {"port": 1}
    fails(keelctl(cluster, "apply", "-f", path, "--prune"), "needs --prefix")
    fails(keelctl(cluster, "apply", "-f", "-", "--prefix", "app", "--prune", stdin=""), "no keys")
    fails(keelctl(cluster, "apply", "-f", path, "-f", write(cluster, "bad.toml", "a =")), "bad.toml: line 1")
    assert revision(cluster) == before + 2


@pytest.mark.cluster(nodes=1)
def test_prune_refuses_empty_inputs_and_an_empty_prefix(cluster):
    path = write(cluster, "conf/web.yaml", "port: 80")
    conf, prune = os.path.dirname(path), ("apply", "--prefix=app/", "--prune")
    run(cluster, "put", "app/db/host", "h")
    before = revision(cluster)
    fails(keelctl(cluster, *prune, "-f", path, "-f", "-", stdin=""), "standard input has no keys")
    (cluster.directory / "empty").mkdir()
    fails(keelctl(cluster, *prune, "-f", path, "-f", str(cluster.directory / "empty")), "empty has no keys")
    for name, text in (("db.yaml", ""), ("db.yaml", "# later\n---\n"), ("db.toml", ""), ("db.properties", "# later\n"), ("db.json", "")):
        empty = write(cluster, "conf/" + name, text)
        fails(keelctl(cluster, *prune, "-f", conf), name)
        os.remove(empty)
    fails(keelctl(cluster, "apply", "-f", conf, "--prefix", "", "--prune"), "--whole-store")
    fails(apply(cluster, "app/", {}, "--prune"), "use keelctl del --prefix")
    assert revision(cluster) == before
    write(cluster, "conf/db.yaml", "")
    run(cluster, "apply", "--prefix=app/", "-f", conf)
    write(cluster, "conf/db.yaml", "{}")
    assert "1 deleted" in run(cluster, *prune, "-f", conf)
    run(cluster, "apply", "-f", conf, "--prune", "--whole-store")
    assert tree(cluster, "") == {"web": {"port": 80}}


@pytest.mark.cluster(nodes=1)
def test_apply_notices_a_write_of_a_key_that_it_leaves_unchanged(cluster, start_proxy):
    for count, other in ((2, "k000"), (128, "k127"), (300, "k000"), (300, "k299")):
        prefix, old = f"{count}{other}/", {f"k{key:03}": 0 for key in range(count)}
        assert apply(cluster, prefix, old).returncode == 0
        def overtake(data, prefix=prefix, content={**old, other: "theirs"}):
            if b"mine" in data:
                apply(cluster, prefix, content)
        fails(apply(cluster, prefix, {**old, "k001": "mine"}, endpoints=[start_proxy(cluster, overtake)]), "another client", "nothing was written")
        assert tree(cluster, prefix) == {**old, other: "theirs"}


@pytest.mark.cluster(nodes=1)
def test_a_directory_and_binary_keys_survive_the_round_trip(cluster):
    for name, content in {"db.toml": "port = 1", "web/a.properties": "x.y=2", "web/logo.png": bytes(range(256)) * 8,
                          "list.json": [1], ".git/HEAD": "x"}.items():
        write(cluster, "conf/" + name, content)
    run(cluster, "apply", "-f", str(cluster.directory / "conf"), "--prefix", "a/")
    assert run(cluster, "get", "a/", "--prefix", "--keys-only").split() == ["a/db/port", "a/list", "a/web/a/x/y", "a/web/logo.png"]
    for key in (b"a/db", b"a/", b"a//x/", b"a/\xff\x00"):
        cluster.members[0].call("/etcdserverpb.KV/Put", field(1, key) + field(2, key))
    text = run(cluster, "get", "--tree", "a/", "-o", "yaml")
    assert yaml.safe_load(text)["web"]["logo.png"] == bytes(range(256)) * 8
    assert "no changes" in run(cluster, "apply", "-f", "-", "--prefix", "a/", "--prune", stdin=text)
    assert "8 created" in run(cluster, "apply", "-f", "-", "--prefix", "b/", stdin=text)
    fails(keelctl(cluster, "get", "--tree", "a/", "-o", "json"), "use -o yaml")
    assert apply(cluster, "c/", {"x": {"b": 1, "a": {"c": 2}}}, "--depth=1").returncode == 0
    assert run(cluster, "get", "c/x", "--print-value-only") == '{"a":{"c":2},"b":1}\n'
    run(cluster, "apply", "-f", "-", "--prefix", "d/", stdin="list: [0x1f, +1, .5, 1., 1.5]")
    assert tree(cluster, "d/") == {"list": ["0x1f", "+1", ".5", "1.", 1.5]}


@pytest.mark.cluster(nodes=1)
def test_apply_is_atomic_beside_other_writers_or_says_that_it_cannot_be(cluster):
    for count in (20, 1000):
        prefix = f"race{count}/"
        def attempt(number, prefix=prefix, count=count):
            return apply(cluster, prefix, {f"k{key}": (number + key % 2) % 3 * 1000 + number for key in range(count)}, "-w", "json")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            results = list(pool.map(attempt, range(8)))
        # Each apply that succeeds must have seen the one before it.
        last = None
        for report in sorted((json.loads(r.stdout) for r in results if r.returncode == 0), key=lambda r: r["revisions"]):
            assert {change.get("before", {}).get("mod_revision") for change in report["changes"]} == {last}
            (last,) = report["revisions"]
        assert last is not None, "one apply succeeds"
        for result in results:
            assert result.returncode == 0 or "nothing was written" in result.stderr, result.stderr
    large = {f"k{key}": "v" * 1024 for key in range(2000)}
    fails(apply(cluster, "large/", large), "--split", "nothing was written")
    assert tree(cluster, "large/") == {}
    assert "2000 created in " in apply(cluster, "large/", large, "--split").stdout
    assert tree(cluster, "large/") == large


def test_schemas_refuse_broken_writes_of_etcdctl_at_every_member(cluster):
    schema = write(cluster, "schema.yaml", yaml.safe_dump(SCHEMA))
    run(cluster, "put", "each/old", "{}")
    fails(keelctl(cluster, "schema", "set", "each/", schema), '"each/old" at /db is required', "not set")
    assert run(cluster, "schema", "list") == "no schemas\n"
    assert "violations: 1" in run(cluster, "schema", "set", "each/", schema, "--force")
    assert json.loads(run(cluster, "schema", "show", "each/")) == SCHEMA
    good, bad = json.dumps(CONFIG), json.dumps({"db": {"host": "h", "port": 70000}})
    for member in cluster.members:
        fails(cluster.etcdctl("put", "each/a", bad, endpoints=[member]), '"each/a" at /db/port must be at most 65535', "/port/maximum")
        fails(cluster.etcdctl("txn", stdin='mod("x") > "0"\n\n\nput other 1\nput each/a junk\n\n', endpoints=[member]), "must be JSON")
        assert cluster.etcdctl("put", "each/a", good, endpoints=[member]).stdout == "OK\n"
    fails(cluster.etcdctl("put", "__keel/schemas/values/x/", '{"$ref":"http://127.0.0.1:1/"}'), "invalid schema")
    fails(cluster.etcdctl("put", "each/a", stdin="[" * 1_000_000), "nesting")
    assert run(cluster, "get", "other") == ""
    run(cluster, "schema", "remove", "each/")
    assert cluster.etcdctl("put", "each/a", bad).stdout == "OK\n"
    fails(keelctl(cluster, "schema", "remove", "each/"), "has no schema")


@pytest.mark.cluster(nodes=1)
def test_yaml_values_are_checked_and_useless_schemas_get_a_warning(cluster):
    schema = write(cluster, "schema.json", SCHEMA)
    run(cluster, "put", "docs/a", yaml.safe_dump(CONFIG))
    fails(keelctl(cluster, "schema", "set", "docs/", schema), "add --yaml")
    assert keelctl(cluster, "schema", "set", "docs/", schema, "--yaml").stderr == ""
    assert "yaml" in run(cluster, "schema", "list")
    fails(cluster.etcdctl("put", "docs/a", "db:\n  host: h\n  port: 70000"), '"docs/a" at /db/port must be at most 65535')
    fails(cluster.etcdctl("put", "docs/a", "db: ["), "must be YAML")
    run(cluster, "put", "docs/a", "db:\n  host: h\n  port: 1")
    run(cluster, "schema", "remove", "docs/")
    run(cluster, "put", "docs/a", "db: [")
    misspelled = write(cluster, "misspelled.json", {"properties": {"port": {"maximun": 1}}})
    assert '"maximun" at #/properties/port is not a keyword' in keelctl(cluster, "schema", "set", "x/", misspelled).stderr
    assert 'did you mean "maximum"?' in keelctl(cluster, "schema", "set", "x/", misspelled).stderr
    assert "has no rule" in keelctl(cluster, "schema", "set", "x/", write(cluster, "config.json", CONFIG)).stderr


@pytest.mark.cluster(nodes=1)
def test_an_export_with_schemas_can_be_imported(cluster):
    config = {f"k{key}": key for key in range(250)}
    assert apply(cluster, "app/", config).returncode == 0
    run(cluster, "schema", "set", "app/", write(cluster, "all.json", {"required": list(config)}), "--tree")
    run(cluster, "put", "a/old", "junk")
    run(cluster, "schema", "set", "a/", write(cluster, "any.json", {}), "--force")
    saved = write(cluster, "export.jsonl", run(cluster, "export"))
    assert cluster.etcdctl("del", "", "--from-key").stdout == "253\n"
    assert "Imported 253 keys" in run(cluster, "import", saved)
    assert tree(cluster, "app/") == config
    fails(keelctl(cluster, "del", "app/k7"), "is required")
    fails(keelctl(cluster, "put", "a/new", "junk"), "must be JSON")


def test_a_tree_stays_valid_through_apply_etcdctl_and_undo(cluster):
    schema = write(cluster, "schema.json", SCHEMA)
    assert apply(cluster, "app/", CONFIG).returncode == 0
    fails(keelctl(cluster, "schema", "set", "app/", schema), "add --tree")
    run(cluster, "schema", "set", "app", schema, "--tree")
    assert "tree" in run(cluster, "schema", "list")
    before = revision(cluster)
    lease = run(cluster, "lease", "grant", "600").split()[1]
    fails(cluster.etcdctl("put", "app/db/port", "http"), '"app/db/port" must be of type')
    fails(cluster.etcdctl("put", "app/db/prot", "1"), '"app/db/prot" is not allowed')
    fails(cluster.etcdctl("del", "app/db/host"), '"app/db/host" is required')
    fails(cluster.etcdctl("put", "app/db/host", "h", f"--lease={lease}"), "no lease")
    for more in (["--dry-run"], []):
        fails(apply(cluster, "app/", {"db": {"port": 1}}, "--prune", *more), "is required")
    assert revision(cluster) == before
    # The required keys come last, so a part of this change would be refused.
    assert cluster.etcdctl("del", "app/", "--prefix").returncode == 0
    assert apply(cluster, "app/", {**CONFIG, "a": {str(key): "v" * 1024 for key in range(300)}}).returncode == 0
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        assert all(pool.map(lambda n: cluster.members[n % 3].put("app/db/port", str(n), 30), range(60)))
    run(cluster, "undo", "--prefix", "app/", f"--to-revision={before}", "--yes")
    assert tree(cluster, "app/") == CONFIG


@pytest.mark.cluster(nodes=1)
def test_a_large_undo_restores_a_missing_schema_last(cluster):
    shop = {"db": CONFIG["db"]}
    # With the schema or without it, the first 2,000 changes end inside the tree.
    for count, more in ((1998, []), (1999, []), (1998, ["--force"])):
        assert apply(cluster, "data/", {f"k{key}": 1 for key in range(count)}, "--prune").returncode == 0
        assert apply(cluster, "shop/", shop).returncode == 0
        run(cluster, "schema", "set", "shop/", write(cluster, "schema.json", SCHEMA), "--tree")
        undo = ("undo", "--prefix=", f"--to-revision={revision(cluster)}", *more)
        run(cluster, "del", "--prefix", "")
        assert "no schema was checked" in keelctl(cluster, *undo, "--dry-run").stderr
        assert f"Restored {count + 3} keys" in run(cluster, *undo, "-y")
        assert tree(cluster, "shop/") == shop
        fails(keelctl(cluster, "del", "shop/db/host"), "is required")


@pytest.mark.cluster(nodes=1)
def test_an_undo_is_not_refused_by_the_schemas_that_it_takes_back(cluster, start_proxy):
    schema = "__keel/schemas/tree/w/"
    run(cluster, "put", "w/port", "1")
    run(cluster, "put", schema, '{"required":["port"]}')
    run(cluster, "put", "v/a", "junk")
    undo = ("undo", "--prefix=", f"--to-revision={revision(cluster)}")
    def migrate():
        run(cluster, "txn", stdin=f'\nput {schema} {json.dumps(json.dumps({"required": ["listen"]}))}\ndel w/port\nput w/listen 2\n\n\n')
        run(cluster, "put", "v/a", "1")
        run(cluster, "put", "__keel/schemas/values/v/", "{}")
    for count, more, result in ((1, [], "as revision"), (1, ["--force"], "as revision"), (300, [], "in 2 transactions")):
        migrate()
        assert apply(cluster, "data/", {f"k{key}": 1 for key in range(count)}).returncode == 0
        run(cluster, *undo, "--dry-run")
        assert f"Restored {count + 5} keys {result}" in run(cluster, *undo, "-y", *more)
        assert "no changes" in run(cluster, *undo)
    # Another client writes after the preview. If the rest is valid it is restored, and otherwise none of it.
    for key, said, restored in (("v/a", "v/a is left alone", {"port": 1}), (schema, "schema violation", {"listen": 2})):
        migrate()
        def overtake(data, key=key, pending=[True]):
            if b"junk" in data and pending and pending.pop():
                run(cluster, "put", key, '{"required": ["listen"]}')
        fails(keelctl(cluster, *undo, "-y", endpoints=[start_proxy(cluster, overtake)]), said)
        assert (tree(cluster, "w/"), tree(cluster, "")["v"]["a"] == "junk") == (restored, False)


@pytest.mark.cluster(nodes=1)
def test_a_dry_undo_is_checked_by_the_schemas(cluster):
    assert apply(cluster, "app/", {"db": {"host": "h", "port": 70000}}).returncode == 0
    bad = revision(cluster)
    run(cluster, "put", "app/db/port", "1")
    run(cluster, "schema", "set", "app/", write(cluster, "schema.json", SCHEMA), "--tree")
    run(cluster, "put", "app/db/port", "2")
    fails(keelctl(cluster, "undo", "--prefix=app/", f"--to-revision={bad}", "--dry-run"), "+ 70000", "must be at most 65535")
    assert "1 changed" in run(cluster, "undo", "--prefix=app/", f"--to-revision={bad + 1}", "--dry-run")
    assert revision(cluster) == bad + 3


@pytest.mark.cluster(make=SteadyAuthCluster, nodes=1)
def test_all_commands_keep_to_a_role(cluster):
    root, user = client_flags(cluster, client="root"), [f"--user={USER}:{PASSWORD}"]
    schema = write(cluster, "schema.json", SCHEMA)
    fails(keelctl(cluster, *user, "schema", "set", "app/", schema), "permission denied")
    for prefix in ("app/", "secret/"):
        run(cluster, *root, "schema", "set", prefix, schema, "--tree")
    assert apply(cluster, "app/", CONFIG, *user).returncode == 0
    fails(keelctl(cluster, *user, "put", "app/db/port", "x"), "schema violation")
    assert keelctl(cluster, *user, "put", "secret/a", "x").stderr.splitlines()[0] == (
        f'Error: etcdserver: permission denied: user "{USER}" may not write the key "secret/a"')
    cluster.run_as_root("role", "grant-permission", "app", "readwrite", "secret/a")
    fails(keelctl(cluster, *user, "put", "secret/a", "x"), "permission to read all")
    # Without a prefix, apply reads neither the whole store nor the keys that only begin with a name.
    cluster.run_as_root("role", "grant-permission", "app", "readwrite", "zone")
    for expected in ("2 created", "no changes"):
        assert expected in apply(cluster, "", {"app": {**CONFIG, "new": 1}, "zone": 1}, *user).stdout
    for words in (["schema", "remove", "app/"], ["schema", "list"], ["get", "--tree", ""], ["render", "--env=secret/", "--exec=env"]):
        fails(keelctl(cluster, *user, *words), "permission denied")
    with rendering(cluster, *user, f"app/db/port:{cluster.directory}/port", f"--reload=echo port=$(cat {cluster.directory}/port)") as (_, shows):
        shows("port=5432")
        run(cluster, *user, "put", "app/db/port", "6")
        shows("port=6")


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("keeld", [ETCD], ids=["etcd"])
def test_etcd_takes_apply_and_render_but_no_schema(cluster):
    large = {f"k{key}": key for key in range(500)}
    assert apply(cluster, "app/", large).returncode == 0
    assert (tree(cluster, "app/"), revision(cluster)) == (large, 2)
    assert run(cluster, "render", "--env=app/", "--exec=echo $K7") == "7\n"
    fails(keelctl(cluster, "schema", "set", "app/", write(cluster, "schema.json", {})), "need Keel")
    assert revision(cluster) == 2


@pytest.mark.cluster(nodes=1)
def test_render_once_writes_files_and_passes_exit_codes_on(cluster):
    out = cluster.directory / "app.conf"
    target = f"app/port:{out}"
    fails(keelctl(cluster, "render", target, "--once"), 'the key "app/port" does not exist')
    run(cluster, "put", "app/port", "1")
    run(cluster, "render", target, "--once", "--mode=0640")
    assert keelctl(cluster, "render", target, "--once", "--reload=exit 3").returncode == 0, "nothing has changed"
    run(cluster, "put", "app/port", "2")
    fails(keelctl(cluster, "render", target, "--once", "--check=grep -q 1 $KEEL_FILE"), "--check refused")
    with open(out, encoding="utf-8") as opened:
        assert keelctl(cluster, "render", target, "--once", "--reload=exit 3").returncode == 3
        assert (opened.read(), out.read_text(), out.stat().st_mode & 0o777) == ("1", "2", 0o640)
    assert [name for name in os.listdir(cluster.directory) if name.startswith(".")] == []
    assert keelctl(cluster, "render", target, "--exec=exit 42").returncode == 42
    assert keelctl(cluster, "render", "--env=app", "--once", "--", "sh", "-c", "kill -$PORT $$").returncode == 130


def test_render_follows_keys_through_errors_a_failover_and_a_compaction(cluster):
    out = cluster.directory / "app.conf"
    program = f"{sys.executable} {write(cluster, 'program.py', PROGRAM)} {out}"
    apply(cluster, "env/", {"db": {"host": "one"}, "home": "/new"})
    with rendering(cluster, f"file/a:{out}", '--check=! grep junk "$KEEL_FILE"', "--env=env/", "--signal=HUP",
                   "--exec", program) as (process, shows):
        shows('"file/a" does not exist')
        run(cluster, "put", "file/a", "1")
        shows("started one /new")
        run(cluster, "put", "file/a", "junk")
        shows("--check refused")
        process.send_signal(signal.SIGUSR1)
        shows("SIGUSR1 1\n")
        run(cluster, "put", "file/a", "2")
        shows("SIGHUP 2\n")
        # The first member has render's watches. They miss a change that is then compacted.
        process.send_signal(signal.SIGSTOP)
        run(cluster, "move-leader", next(line.split(",")[0] for line in run(cluster, "member", "list").splitlines() if " n1," in line))
        cluster.members[0].kill()
        wait_for("a put after the failover", lambda: cluster.members[1].put("file/a", "3"))
        run(cluster, "put", "other", "1")
        run(cluster, "compaction", str(revision(cluster)))
        process.send_signal(signal.SIGCONT)
        shows("SIGHUP 3\n")
        run(cluster, "put", "env/db/host", "two")
        shows("started two /new")
        process.terminate()
        assert process.wait(60) == 7


@pytest.mark.cluster(nodes=1)
def test_render_never_shows_half_of_a_transaction(cluster):
    files = [f"{cluster.directory}/k{key}" for key in range(30)]
    targets = [f"k/{key}:{file}" for key, file in enumerate(files)]
    def put_all(number):
        puts = (field(2, field(2, field(1, f"k/{key}".encode()) + field(2, str(number).encode()))) for key in range(30))
        cluster.members[0].call("/etcdserverpb.KV/Txn", b"".join(puts), 30)
    put_all(0)
    with rendering(cluster, *targets, f"--reload=paste -d ' ' {' '.join(files)}") as (_, shows):
        log, number = cluster.directory / "render.log", 0
        def rendered():
            return [line.split() for line in log.read_text().splitlines() if line.replace(" ", "").isdigit()]
        while len(rendered()) < 10 and number < 20_000:
            put_all(number := number + 1)
        shows(" ".join([str(number)] * 30))
    assert {len(set(values)) for values in rendered()} == {1}


@pytest.mark.cluster(nodes=1)
def test_a_restart_ends_every_process_of_a_program_that_ignores_term(cluster):
    run(cluster, "put", "app/n", "1")
    target, pids = f"app/n:{cluster.directory}/a", cluster.directory / "pids"
    program = f"trap '' TERM; sleep 600 & echo $! >> {pids}; trap - TERM; echo run $(cat {cluster.directory}/a); wait"
    with rendering(cluster, target, "--kill-timeout=100ms", "--exec", program) as (process, shows):
        shows("run 1")
        run(cluster, "put", "app/n", "2")
        shows("run 2")
        process.terminate()
        assert process.wait(60) == 128 + signal.SIGTERM
    assert [os.path.exists(f"/proc/{pid}") for pid in pids.read_text().split()] == [False, False]


@pytest.mark.cluster(nodes=1)
def test_a_single_program_replaces_the_shell(cluster):
    script = write(cluster, "my bin/show", '#!/bin/sh\necho "$PPID $PORT"\n')
    os.chmod(script, 0o755)
    variables = {**ENVIRONMENT, "HOME": os.path.dirname(script), "BIN": script, "PORT": "1"}
    for command, port in (("PORT=80 ~/show", "80"), ('"$BIN" x', "1"), (f"'{script}' 'a;b' 2>&1\n", "1"), ('PATH="$HOME" show', "1"),
                          ('A=${B:-a b} \\\n PORT="$(echo "8 0" | cat)" "$BIN"', "8 0"), ('PORT=2; exec "$BIN"', "2")):
        with subprocess.Popen(cluster.client_command(KEELCTL, "render", "--env=app", "--once", "--exec", command),
                              stdout=subprocess.PIPE, text=True, env=variables) as process:
            assert process.communicate(timeout=60)[0] == f"{process.pid} {port}\n", command
    assert run(cluster, "render", "--env=app", "--once", "--exec=env true && (echo both)") == "both\n"
    fails(keelctl(cluster, "render", "--env=app", "--", "/none"), "/none")


@pytest.mark.cluster(nodes=1)
def test_neither_a_program_nor_a_hook_outlives_render(cluster):
    run(cluster, "put", "key", "text")
    target, pids = f"key:{cluster.directory}/a", cluster.directory / "pids"
    one, several = f"echo $$ > {pids}; echo began; exec sleep 600", f"trap '' TERM; sleep 600 & echo $! > {pids}; echo began; wait"
    for flags, number, code in ((["--exec", one], signal.SIGKILL, -9), (["--check", several], signal.SIGTERM, 0),
                                (["--reload", several], signal.SIGTERM, 0), (["--once", "--reload", several], signal.SIGINT, 5)):
        (cluster.directory / "a").unlink(missing_ok=True)
        with rendering(cluster, target, *flags) as (process, shows):
            shows("began")
            process.send_signal(number)
            assert process.wait(60) == code, str(flags)
        wait_for(f"the end of {flags}", lambda: has_ended(int(pids.read_text())))
    assert [name for name in os.listdir(cluster.directory) if name.startswith(".")] == []


@pytest.mark.cluster(nodes=1)
def test_render_repeats_a_failed_check_and_reloads_after_a_failed_sync(cluster):
    run(cluster, "put", "key", "text")
    out, flag = cluster.directory / "out", cluster.directory / "flag"
    # A directory that cannot be read takes a file, but cannot be synced. Root needs to drop its privileges for that.
    out.mkdir(0o300)
    wrapper = ["setpriv", "--inh-caps=-all", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    with rendering(cluster, f"key:{out}/a", "--check", f"test -e {flag}",
                   "--reload", f"echo reloaded $(cat {out}/a)", wrapper=wrapper) as (_, shows):
        shows("--check refused")
        flag.touch()
        shows("Permission denied")
        shows("reloaded text")
    out.chmod(0o700)
