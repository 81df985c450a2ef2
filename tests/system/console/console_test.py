"""Tests the web console: its files, its part of the server, and its pages in Chromium (scenarios.mjs,
config_scenarios.mjs and table_scenarios.mjs).

With CONSOLE_SCENARIO=WORD the browser runs only the scenarios that have this word in their names.
With CONSOLE_PAGES=$PWD/server/console/pages the browser takes the pages from there, so keeld needs no new build.
"""

import base64
import colorsys
import json
import os
import pathlib
import re
import signal
import subprocess
import types

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.support.sandbox import Sandbox
from tests.support.settings import ROOT
from tests.support.tls_cluster import TlsCluster
from tests.system.console.calls import ArchivedCluster, browse, call, keelctl, send

PAGES = ROOT / "server/console/pages"
SCENARIO = os.environ.get("CONSOLE_SCENARIO", "")
pytestmark = pytest.mark.usefixtures("three_client_threads")
# Nearly every request counts as slow.
FLAGS = ("--warning-unary-request-duration=1ms", STEADY_LEADER)


class BrowserTlsCluster(TlsCluster):
    """Its clients need no certificates. Browsers speak HTTP/2 to it."""

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.extra = [flag for flag in self.extra if not flag.startswith(("--trusted-ca-file", "--client-cert-auth"))]


def test_every_text_exists_in_both_languages():
    code = "".join(path.read_text(encoding="utf-8") for path in PAGES.glob("*.js") if path.name != "chinese.js")
    literal = r"'((?:[^'\\]|\\.)*)'"
    english = set(re.findall(rf"\bt\({literal}", code))
    chinese = dict(re.findall(rf"{literal}:\s+{literal},", (PAGES / "chinese.js").read_text(encoding="utf-8")))
    assert len(english) > 100, "the texts were found"
    assert re.findall(r"(?<!function )\bt\([^'].*", code) == [], "calls of t without a literal"
    assert english - set(chinese) == set(), "texts without a translation"
    assert set(chinese) - english == set(), "unused translations"
    verbatim = re.compile(r"\{\w+\}|`[^`]*`|--[a-z-]+")
    for text, translation in chinese.items():
        assert sorted(verbatim.findall(translation)) == sorted(verbatim.findall(text)), text
        assert text.isupper() or not translation.isascii(), f"{text!r} is translated"
    assert re.findall(r"\bh\('[^']*', '[A-Z][a-z]+[^']*'", code) == ["h('strong', 'Keel'"], "texts without t"


def test_green_and_amber_are_only_for_a_status():
    def is_green_or_amber(colour):
        hue, saturation, _ = colorsys.rgb_to_hsv(*bytes.fromhex(colour))
        return saturation > 0.1 and 15 < 360 * hue < 190
    lines = [line.strip() for path in PAGES.iterdir() for line in path.read_text(encoding="utf-8").splitlines()]
    definitions = {line.split(":")[0] for line in lines if any(map(is_green_or_amber, re.findall("#([0-9a-f]{6})", line)))}
    assert definitions == {"--good", "--warn"}
    assert {line.split()[0] for line in lines if re.search(r"var\(--(good|warn)\)", line)} == {".good", ".warn", ".healthy"}


def test_the_pages_stay_small_and_readable():
    lines = [line for path in PAGES.iterdir() for line in path.read_text(encoding="utf-8").splitlines()]
    assert len(lines) <= 4700, f"{len(lines)} lines are at most 4700"
    assert [line for line in lines if len(line) > 140] == [], "long lines"


@pytest.mark.cluster(nodes=1, starts=False)
def test_only_the_console_itself_may_call_the_gateway(cluster):
    member, = cluster.members
    cluster.start(advertise_client_urls="http://keel.example:2379")
    for path in PAGES.iterdir():
        status, headers, body = send(member, "/console" if path.name == "index.html" else f"/console/{path.name}")
        assert (status, body == path.read_bytes()) == (200, True), path.name
        assert "frame-ancestors 'none'" in headers["content-security-policy"]
        assert not re.search(r"unsafe|\*|:", headers["content-security-policy"]), "the policy allows only this server"
    for path in ("/", "/console/"):
        assert "<title>Keel" in send(member, path)[2].decode()
    assert "MIT license" in send(member, "/console/codemirror.js")[2].decode()

    def status_from(origin, **headers):
        return send(member, "/v3/console/cluster", {}, origin=origin, **headers)[0]
    for origin in (member.client_url, "http://localhost:1", "http://[::1]:1", "http://keel.example:2379", "https://proxy.example"):
        assert status_from(origin, keel_console="1") == 200, origin
        # Any page can send this request, because it needs no preflight.
        assert status_from(origin) == 403, origin
    # These pages may have pointed their own names at the member.
    for origin in ("http://evil.example:2379", "http://127.0.0.1.evil.example", "http://localhost.evil.example", "null"):
        assert status_from(origin, keel_console="1", host=origin.split("/")[-1]) == 403, origin
    member.kill()
    cluster.start("--enable-console=false", "--cors=*")
    assert "--enable-console" in member.fetch("/console")[1]
    assert [send(member, path, body)[0] for path, body in (("/console/app.js", None), ("/v3/console/cluster", {}))] == [404, 404]
    allowed = send(member, "/health", origin="http://evil.example")[1]["access-control-allow-headers"]
    assert "keel-console" not in allowed and "*" not in allowed, "no preflight allows the console's header"


@pytest.mark.cluster(make=ArchivedCluster, extra=FLAGS)
def test_reports_respect_roles_and_survive_a_frozen_member(cluster):
    leader = cluster.leader()
    member, frozen = cluster.others(leader)
    for name in ("root", "ann"):
        call(member, "auth/user/add", {"name": name, "password": name})
    call(member, "auth/user/grant", {"user": "root", "role": "root"})
    call(member, "auth/enable")
    root, ann = (call(member, "auth/authenticate", {"name": name, "password": name})["token"] for name in ("root", "ann"))
    for path, statuses in (("cluster", [400, 200, 200]), ("slow", [400, 403, 200]), ("archive", [400, 403, 200])):
        assert [send(member, f"/v3/console/{path}", {}, authorization=token)[0] for token in ("", ann, root)] == statuses, path

    def slow_puts():
        for each in (member, leader):
            call(each, "kv/put", {"key": base64.b64encode(each.name.encode()).decode(), "value": "x" * 400_000}, authorization=root)
        puts = [each for each in call(member, "console/slow", authorization=root)["requests"] if each["method"].endswith("/Put")]
        return len({each["member"] for each in puts}) == 2 and puts
    frozen.process.send_signal(signal.SIGSTOP)
    puts = wait_for("slow puts of two members", slow_puts, pause_s=0.3)
    assert {base64.b64decode(each.get("key", "")).decode() for each in puts} == {member.name, ""}, "only its own requests have keys"
    for stage in puts[0]["stages"]:
        assert f"  {stage['name']}: {{" in (PAGES / "slow.js").read_text(encoding="utf-8")

    def state_with_lag():
        state = call(member, "console/cluster", {"samples_max": 1}, authorization=ann)
        named = {each["member"]["name"]: each for each in state["members"]}
        lags = {link["peer"]: int(link.get("lag", 0)) for link in named[leader.name]["report"]["links"]}
        return "error" in named[frozen.name] and "report" in named[member.name] and lags[named[frozen.name]["member"]["ID"]] > 0 and state
    state = wait_for("the leader's report of the frozen member's lag", state_with_lag)
    assert [len(each["report"]["samples"]) for each in state["members"] if "report" in each] == [1, 1]
    assert re.findall("cluster_token|slow_requests|is_root", json.dumps(state)) == [], "fields that are only for root"


@pytest.mark.cluster(make=ArchivedCluster, extra=FLAGS)
def test_in_a_browser_without_a_login(cluster):
    new = cluster.new_member("n4")
    named = {member.name: member for member in cluster.members}

    def run(command):
        path = f"{pathlib.Path(cluster.program).resolve().parent}:{os.environ['PATH']}"
        with open(new.log_path, "ab") as log:
            new.process = subprocess.Popen(["sh", "-c", f"exec {command} {' '.join(cluster.extra)}"], cwd=cluster.directory,
                                           env={**os.environ, "PATH": path}, stdout=log, stderr=log)
    actions = {"run": run,
               "kill": lambda *names: [named[name].kill() for name in names],
               "start": lambda name: named[name].start(),
               "put": lambda key: wait_for("a put", lambda: cluster.running()[0].put(key, "x"))}
    browse(cluster.members[0], "scenarios.mjs", "withoutLogin", SCENARIO, actions=actions,
           environment={"NEW_PEER_URL": new.peer_url, "NEW_CLIENT_URL": new.client_url})


@pytest.mark.cluster(make=BrowserTlsCluster, nodes=1, extra=FLAGS)
def test_in_a_browser_with_tls_and_logins(cluster):
    browse(cluster.members[0], "scenarios.mjs", "withLogin", SCENARIO)


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_in_a_browser_with_releases_and_services(cluster):
    browse(cluster.members[0], "config_scenarios.mjs", "config", SCENARIO,
           actions={"keelctl": lambda *words: keelctl(cluster, *words)})


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_in_a_browser_with_tables_and_queues(cluster):
    browse(cluster.members[0], "table_scenarios.mjs", "tables", SCENARIO)


@pytest.fixture
def sandbox(keeld):
    with Sandbox(keeld) as running:
        yield running


def test_in_a_browser_during_partitions(sandbox):
    members = {name: types.SimpleNamespace(client_url=f"http://{endpoint}") for name, endpoint in sandbox.endpoints.items()}

    def lead(name):
        target = call(members[name], "maintenance/status")["header"]["member_id"]
        call(members[sandbox.run("leader")], "maintenance/transfer-leadership", {"targetID": target})
    browse(members["n1"], "scenarios.mjs", "withPartitions", SCENARIO,
           actions={"sandbox": sandbox.run, "lead": lead})
