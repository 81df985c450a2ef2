"""Tests keelctl services, and render with releases, a cache and services. nginx and HAProxy run as the guide shows."""

import collections
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import threading
import urllib.error
import urllib.request

import pytest

from tests.support import pages
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, PATIENT_ENVIRONMENT
from tests.support.ports import free_ports
from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.tls_cluster import PASSWORD, USER
from tests.system.keelctl.calls import KEELCTL, keelctl, run

pytestmark = pytest.mark.cluster(make=SteadyCluster)
GUIDE = "docs/guides/services.md"
WAIT_S = 90


def fails(result, part):
    assert result.returncode > 0, f"{result.args} fails: {result.stdout}"
    assert part in result.stderr


class Background:
    """A command that runs until the end of the `with` block."""

    def __init__(self, cluster, command, environment=None):
        with tempfile.NamedTemporaryFile(dir=cluster.directory, suffix=".out", delete=False) as log:
            self.log = pathlib.Path(log.name)
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=cluster.directory, env=environment or ENVIRONMENT)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.stop()
        if kind:
            print(self.log.read_text())

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        return self.process.wait(WAIT_S)

    def shows(self, text):
        wait_for(f"keelctl prints {text!r}", lambda: text in self.log.read_text(), WAIT_S)


def start(cluster, *arguments, **variables):
    command = cluster.client_command(KEELCTL, *arguments, endpoints=cluster.members)
    return Background(cluster, command, {**ENVIRONMENT, **variables})


def await_file(cluster, name, text):
    path = cluster.directory / name
    wait_for(f"{name} has {text!r}", lambda: path.exists() and path.read_text() == text, WAIT_S)


def version_of(config):
    return hashlib.sha256("".join(f"{len(part)}:{part}" for pair in sorted(config.items()) for part in pair).encode()).hexdigest()[:12]


def release(cluster, config, **target):
    """Writes the keys of a release of app/, in such an order that no instance takes a part of it."""
    run(cluster, "del", "--prefix", "__keel/candidates/app/")
    for name, value in config.items():
        run(cluster, "put", f"__keel/candidates/app/{name}", value)
    run(cluster, "put", "__keel/releases/app/", json.dumps({"version": version_of(config), "targets": [target]}))


def await_report(cluster, instance, running, rejected=None):
    def find():
        lines = run(cluster, "get", "--prefix", "__keel/instances/app/@", "--print-value-only").splitlines()
        want = (instance, version_of(running) if running else "", rejected is not None and version_of(rejected))
        return next((report for report in map(json.loads, filter(None, lines))
                     if (report["instance"], report["version"], report.get("rejected", {}).get("version", False)) == want), None)
    return wait_for(f"{instance} reports {running} and {rejected}", find, WAIT_S)


def put_instance(cluster, service, address, **fields):
    run(cluster, "put", f"services/{service}/{address}", json.dumps({"Addr": address, **fields}))


@pytest.mark.cluster(nodes=1)
def test_services_lists_instances_and_register_keeps_one_there(cluster):
    def listed(*words):
        return json.loads(run(cluster, "services", *words, "-w", "json"))

    assert (run(cluster, "services"), run(cluster, "services", "orders"), listed()) == ("no services\n", "no instances; `keelctl services` lists all services\n", [])
    put_instance(cluster, "list", "b:1", Labels={"note": "\x1b[2J"})
    run(cluster, "put", "services/list/again", '{"Addr": "b:1"}')
    run(cluster, "put", "services/junk/a:1", "not JSON")
    with start(cluster, "services", "register", "orders", "a:1", "--weight=3", "--label=zone=a", "--label", "tier=web") as register:
        register.shows("registered a:1")
        instance = {"address": "a:1", "weight": 3, "labels": {"tier": "web", "zone": "a"}}
        assert listed("orders") == [instance]
        assert listed() == [{"name": "list", "instances": 1}, {"name": "orders", "instances": 1}]
        assert run(cluster, "services", "orders").split() == ["ADDRESS", "WEIGHT", "LABELS", "a:1", "3", "tier=web,zone=a"]
        assert "\x1b" not in run(cluster, "services", "list"), "a label cannot control the terminal"
        run(cluster, "lease", "revoke", run(cluster, "lease", "list").split()[-1])
        wait_for("the instance is back", lambda: listed("orders") == [instance], WAIT_S)
        assert register.stop() == 0
        wait_for("the instance is gone", lambda: listed("orders") == [], WAIT_S)
    for words, part in ((["a", "b"], "at most one name"), (["a/b"], "without a slash"), (["register", "orders"], "a name and an address"),
                        (["register", "a/b", "a:1"], "without a slash"), (["register", "a", "a 1"], "invalid address"),
                        *((["register", "a", address], "HOST:PORT") for address in ("http://127.0.0.1:9000", "127.0.0.1", "0.0.0.0:80")),
                        (["register", "a", "a:1", "--weight=4294967297"], "0 to 10000"), (["register", "a", "a:1", "--label=zone"], "NAME=VALUE")):
        fails(keelctl(cluster, "services", *words), part)


@pytest.mark.cluster(nodes=1)
def test_render_writes_a_file_for_each_key_and_each_list_of_services(cluster):
    run(cluster, "put", "a:b", "two\nlines")
    put_instance(cluster, "db", "d:1", Weight=3)
    put_instance(cluster, "db", "d:2\ninclude /etc/passwd:1")
    put_instance(cluster, "web", "w:1")
    assert run(cluster, "render", "--service=db,none,web:-", "--once") == "d:1\nw:1\n"
    with start(cluster, "render", "--wait=1ms", "a:b:value", "--service", "db,web:servers", "--format", "[{service}]\n{host} {weight}",
               "--service", "web:targets", "--format", "- {target: {address}}"):
        for name, text in {"value": "two\nlines", "servers": "[db]\nd 3\n[web]\nw 1\n", "targets": "- {target: w:1}\n"}.items():
            await_file(cluster, name, text)
        run(cluster, "del", "services/web/w:1")
        await_file(cluster, "servers", "[db]\nd 3\n[web]\n")
        await_file(cluster, "targets", "")
    for words, part in (([], "needs KEY:FILE"), (["key"], "want KEY:FILE"), (["key:"], "want KEY:FILE"), (["--service=db"], "NAME:FILE"),
                        (["--service=a/b:-"], "without a slash"), (["key:-", "--service=db:-"], "named twice"),
                        (["--service=db:-", "--format={adress}"], "unknown field {adress}"), (["key:-", "--format=x"], "for each --service")):
        fails(keelctl(cluster, "render", *words), part)


@pytest.mark.cluster(nodes=1)
def test_render_takes_the_candidate_that_chooses_it_and_reports_rejections(cluster):
    common = ("render", "--wait=1ms", "--prefix=app", '--check=! grep -q ^13 "$KEEL_FILE"')
    program = "--exec=echo run $N ${NEW+new} ${OLD+old}.; exec sleep 600"
    promoted, candidate = {"n": "1", "old": ""}, {"n": "2", "new": ""}
    with start(cluster, *common, "app/n:a", "--instance=a", "--label=zone=a", "--env=app/", program) as chosen, \
            start(cluster, *common, "app/n:b", "--service=db:b.servers", KEEL_INSTANCE="b", KEEL_LABELS="zone=b"):
        assert "no keys" in await_report(cluster, "a", None, {})["rejected"]["reason"]
        for name, value in {"app/old": "", "app/n": "1"}.items():
            run(cluster, "put", name, value)
        assert await_report(cluster, "b", promoted)["labels"] == {"zone": "b"}
        release(cluster, candidate, percent=100, labels={"zone": "a"})
        await_file(cluster, "a", "2")
        chosen.shows("run 2 new .")
        await_report(cluster, "a", candidate)
        await_file(cluster, "b", "1")
        assert run(cluster, *common, "--label=zone=a", "--env=", "--once", "--exec=echo $APP_N ${APP_NEW+new} ${APP_OLD+old}") == "2 new\n"
        for bad, reason in (({"n": "13"}, "--check refused"), ({"m": "1"}, 'the key "app/n" does not exist')):
            release(cluster, bad, percent=100)
            for name in "ab":
                assert reason in await_report(cluster, name, promoted, bad)["rejected"]["reason"]
                await_file(cluster, name, "1")
        chosen.shows(f"rejected the version {version_of(bad)} of app/")
        assert run(cluster, *common, "app/n:-", "--once") == "1"
        run(cluster, "del", "__keel/releases/app/")
        await_report(cluster, "a", promoted)
        # While nothing on offer is acceptable, services still reach the files.
        run(cluster, "put", "app/n", "13")
        await_report(cluster, "b", promoted, {**promoted, "n": "13"})
        put_instance(cluster, "db", "d:1")
        await_file(cluster, "b.servers", "d:1\n")
        await_file(cluster, "b", "1")
    wait_for("the reports are gone", lambda: not run(cluster, "get", "--prefix", "__keel/instances/"), WAIT_S)
    fails(keelctl(cluster, "render", "app/n:-", "--label=zone=a"), "add --prefix")
    fails(keelctl(cluster, "render", "app/n:-", "--prefix="), "invalid prefix")


@pytest.mark.cluster(nodes=1)
def test_render_starts_from_its_cache_and_keeps_its_instances_through_an_outage(cluster):
    command = ("render", "--wait=1ms", "app/n:n", "other:other", "--service=db,web:servers", "--prefix=app/", "--instance=a", "--env=env/",
               f"--cache-directory={cluster.directory}/cache", "--reload=echo reloaded $KEEL_FROM_CACHE",
               "--exec=echo started $SECRET $KEEL_FROM_CACHE; exec sleep 600")
    files = {"n": "2", "other": "o", "servers": "d:1\nw:1\n"}
    for name, value in {"app/n": "1", "other": "o", "env/secret": "s"}.items():
        run(cluster, "put", name, value)
    release(cluster, {"n": "2"}, percent=100)
    put_instance(cluster, "db", "d:1")
    put_instance(cluster, "web", "w:1")
    with start(cluster, *command) as first:
        first.shows("started s false")
        await_report(cluster, "a", {"n": "2"})
    cache = cluster.directory / "cache"
    assert {path.stat().st_mode & 0o777 for path in (cache, *cache.iterdir())} == {0o700, 0o600}
    run(cluster, "del", "services/db/d:1")
    put_instance(cluster, "db", "d:2")
    cluster.members[0].kill()
    for name in files:
        (cluster.directory / name).unlink()
    with start(cluster, *command) as second:
        second.shows("started s true")
        second.shows("starting from the cache")
        assert {name: (cluster.directory / name).read_text() for name in files} == files
        cluster.start()
        # An instance that has gone stays for 15 seconds, so the file has both for a while.
        await_file(cluster, "servers", "d:1\nd:2\nw:1\n")
        second.shows("no longer using the cache")
        await_file(cluster, "servers", "d:2\nw:1\n")
        second.shows("reloaded false")
        assert second.log.read_text().count("started") == 1


@pytest.mark.cluster(nodes=1)
def test_render_uses_only_a_sound_cache_that_has_all_its_keys(cluster):
    cache = cluster.directory / "cache"
    command = ("render", "n:-", "--once", f"--cache-directory={cache}")
    run(cluster, "put", "n", "1")
    assert run(cluster, *command) == "1"
    run(cluster, "del", "n")
    assert run(cluster, *command) == "1"
    fails(keelctl(cluster, *command, f"new:{cluster.directory}/new"), 'the key "n" does not exist')
    next(cache.iterdir()).chmod(0o620)
    fails(keelctl(cluster, *command), "other users may write it")
    cluster.members[0].kill()
    fails(keelctl(cluster, *command, "--command-timeout=1s", endpoints=cluster.members), "no reply in time")


@pytest.mark.cluster(nodes=1)
def test_render_returns_from_an_aborted_candidate_although_the_promoted_keys_are_bad(cluster):
    command = ("render", "--wait=1ms", f"app/n:{cluster.directory}/a", '--check=! grep -q junk "$KEEL_FILE"', "--prefix=app/", "--instance=a",
               f"--cache-directory={cluster.directory}/cache")
    run(cluster, "put", "app/n", "1")
    with start(cluster, *command):
        await_report(cluster, "a", {"n": "1"})
        release(cluster, {"n": "2"}, percent=100)
        await_report(cluster, "a", {"n": "2"})
        run(cluster, "put", "app/n", "junk")
        run(cluster, "del", "__keel/releases/app/")
        await_report(cluster, "a", {"n": "1"}, {"n": "junk"})
        release(cluster, {"n": "3"}, percent=100)
        await_report(cluster, "a", {"n": "3"})
    run(cluster, "del", "__keel/releases/app/")
    run(cluster, *command, "--once")
    assert (cluster.directory / "a").read_text() == "1"


@pytest.mark.cluster(nodes=1)
def test_a_bad_registration_does_not_keep_render_from_starting_its_program(cluster):
    command = ("render", "--wait=1ms", "--service=db:a", '--check=! grep -q bad "$KEEL_FILE" || { seq 1000; echo unknown host >&2; exit 3; }',
               "--exec=echo started with $(cat a).; exec sleep 600")
    cache = f"--cache-directory={cluster.directory}/cache"
    put_instance(cluster, "db", "d:1")
    put_instance(cluster, "db", "no-port")
    with start(cluster, *command, cache) as first:
        first.shows("started with d:1.")
        first.shows('leaving out the instance "no-port"')
        put_instance(cluster, "db", "bad:1")
        first.shows("999 | 1000 | unknown host")
    (cluster.directory / "a").unlink()
    with start(cluster, *command, cache) as from_cache:
        from_cache.shows("started with d:1.")
    with start(cluster, *command) as from_files:
        from_files.shows("started with d:1.")
        put_instance(cluster, "db", "d:2")
        run(cluster, "del", "services/db/bad:1")
        from_files.shows("started with d:1 d:2.")
    cluster.members[0].kill()
    with start(cluster, *command, cache) as in_outage:
        in_outage.shows("the cluster is unavailable")
        in_outage.shows("started with d:1.")


@pytest.mark.cluster(make=SteadyAuthCluster, nodes=1)
def test_a_missing_permission_is_no_reason_for_the_cache(cluster):
    user = f"--user={USER}:{PASSWORD}"
    command = ("render", "app/n:-", "--prefix=app/", f"--cache-directory={cluster.directory}/cache")
    run(cluster, user, "put", "app/n", "n=1")
    with start(cluster, user, *command) as render:
        for text in ("n=1", "takes no part in releases", "cannot write this instance's report"):
            render.shows(text)
        run(cluster, user, "put", "app/n", "n=2")
        render.shows("n=2")
    fails(keelctl(cluster, user, "services", "register", "orders", "a:1"), "permission denied")
    fails(keelctl(cluster, user, "render", "--service=orders:-"), "permission denied")
    fails(keelctl(cluster, f"--user={USER}:wrong", *command), "authentication failed")


class Backend(http.server.BaseHTTPRequestHandler):
    def do_GET(self):  # pylint: disable=invalid-name
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"127.0.0.1:{self.server.server_port}".encode())

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def backend():
    """Yields the address of a server that answers with it."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Backend) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def check_proxy(cluster, name):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    config = next(block for block in pages.read(GUIDE) if block.notes.get("file", "").startswith(name))
    (cluster.directory / config.notes["file"]).write_text(config.text.replace("127.0.0.1:8080", address))
    (command,) = (block.script for block in pages.shell_blocks(GUIDE, __file__) if name in block.text)
    folders = (os.path.dirname(KEELCTL), pages.ROOT / "build/tools/usr/sbin", os.environ["PATH"], "/usr/sbin")
    environment = {**PATIENT_ENVIRONMENT, "PATH": ":".join(map(str, folders)), "KEELCTL_ENDPOINTS": cluster.members[0].endpoint}

    def fetch():
        try:
            with urllib.request.urlopen(f"http://{address}/", timeout=WAIT_S) as reply:
                return reply.read().decode()
        except urllib.error.HTTPError:
            return "no instance"
        except OSError:
            return "no proxy"

    def await_shares(shares):
        wait_for(f"{name} serves {shares}", lambda: collections.Counter(fetch() for _ in range(sum(shares.values()))) == shares, WAIT_S)

    with backend() as one, backend() as two:
        with Background(cluster, ["bash", "-c", f"exec {command}"], environment):
            await_shares({"no instance": 1})
            put_instance(cluster, "orders", one)
            await_shares({one: 4})
            run(cluster, "del", f"services/orders/{one}")
            await_shares({"no instance": 4})
            put_instance(cluster, "orders", one)
            put_instance(cluster, "orders", "a:1; } bad")
            with start(cluster, "services", "register", "orders", two):
                await_shares({one: 2, two: 2})
                for weight, shares in ((3, {one: 6, two: 2}), (10_000, {one: 8}), (0, {two: 8})):
                    put_instance(cluster, "orders", one, Weight=weight)
                    await_shares(shares)
                cluster.members[0].kill()
        await_shares({"no proxy": 1})
        with Background(cluster, ["bash", "-c", f"exec {command}"], environment) as again:
            again.shows("starting from the cache")
            await_shares({two: 8})


@pytest.mark.cluster(nodes=1)
def test_nginx_follows_a_service_and_starts_without_the_cluster(cluster):
    check_proxy(cluster, "nginx")


@pytest.mark.cluster(nodes=1)
def test_haproxy_follows_a_service_and_starts_without_the_cluster(cluster):
    check_proxy(cluster, "haproxy")
