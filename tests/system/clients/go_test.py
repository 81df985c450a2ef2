"""Tests that need the Go library: staged releases for a large fleet, and etcd's resolver for gRPC.

The test of the fleet prints how long each step takes, and asserts no time. 10,000 instances need two idle cores."""

import hashlib
import json
import math
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, STEADY_LEADER
from tests.support.settings import program_path
from tests.system.clients.direct import Gateway, encode, key_range
from tests.system.clients.drivers import ENVIRONMENT

pytestmark = [pytest.mark.languages("go"), pytest.mark.cluster(extra=[STEADY_LEADER])]
INSTANCES_PER_CLIENT = 100
PREFIX = "shop/"
REPORTS = f"__keel/instances/{PREFIX}"
PERCENT = 10
STEP_TIMEOUT_S = 120
# The versions have different numbers of keys, so a mix also shows as a key too many or too few.
PARTS = {"old": 10, "first": 12, "second": 8}


def keys_of(name):
    return {"name": name, "count": str(PARTS[name]), **{f"parts/p{number}": name for number in range(PARTS[name])}}


def version_of(name):
    text = "".join(f"{len(part)}:{part}" for pair in sorted(keys_of(name).items()) for part in pair)
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def is_chosen(number):
    return int.from_bytes(hashlib.sha256(f"{PREFIX}\0web-{number}".encode()).digest()[:8], "big") % 100 < PERCENT


class Fleet:
    """The instances web-0, web-1 and so on, in one process that ends with its input."""

    def __init__(self, program, cluster, size):
        self.size = size
        self.cluster = cluster
        self.switches = 0  # that all steps so far should have caused
        self.running = ["old"] * self.size
        self.process = subprocess.Popen(  # pylint: disable=consider-using-with
            [program, "--endpoints", ",".join(member.endpoint for member in cluster.members),
             "--instances", str(self.size), "--clients", str(math.ceil(self.size / INSTANCES_PER_CLIENT))],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    @property
    def gateway(self):
        return Gateway(self.cluster.running()[0].endpoint)

    def read_state(self):
        line = self.process.stdout.readline()
        assert line, "the fleet is running"
        state = json.loads(line)
        assert (state["mixes"] or [])[:1] == [], "a mix of two versions"
        return state

    def state(self):
        print(file=self.process.stdin, flush=True)
        return self.read_state()

    def await_reports(self):
        def reported():
            reports = map(json.loads, self.gateway.list(REPORTS).values())
            return sorted((report["instance"], report["version"], report.get("rejected", "")) for report in reports)

        versions = {name: version_of(name) for name in PARTS}
        wanted = sorted((f"web-{number}", versions[name], "") for number, name in enumerate(self.running))
        wait_for("each instance has one report, with its version", lambda: reported() == wanted, STEP_TIMEOUT_S, pause_s=0.2)

    def last_change(self, **keys):
        """Returns the revision and the time of the newest change, by the clock of the cluster, which is that of the fleet."""
        change = self.gateway.post("history/changes", **keys, limit=1, keys_only=True)["changes"][0]
        return int(change["revision"]), int(change["time_ms"])

    def rollout(self, *arguments):
        done = self.cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, "rollout", *arguments, "--prefix", PREFIX,
                                       timeout_s=STEP_TIMEOUT_S)
        assert done.returncode == 0, f"rollout {arguments[0]} succeeds: {done.stdout}{done.stderr}"

    def step(self, title, arguments, running):
        """Runs a step of a release, after which the instances must run these versions."""
        switches = sum(old != new for old, new in zip(self.running, running))
        self.running, self.switches = running, self.switches + switches
        self.rollout(*arguments)
        revision, committed_ms = self.last_change(key=encode(f"__keel/releases/{PREFIX}"))
        wait_for(f"the instances follow: {title}", lambda: self.state()["running"] == running, STEP_TIMEOUT_S, pause_s=0.2)
        # Listing all reports is heavy, and would slow down those that are still being written.
        wait_for("the reports are written", lambda: self.last_change(**key_range(REPORTS))[0] >= revision + switches,
                 STEP_TIMEOUT_S, pause_s=0.2)
        self.await_reports()
        state = self.state()
        assert state["switches"] == self.switches, "the number of callbacks so far"
        print(f"{title}: {switches} of {self.size} instances switched within {(state['last_switch_ms'] - committed_ms) / 1000:.2f} s "
              f"of the commit, and reported within {(self.last_change(**key_range(REPORTS))[1] - committed_ms) / 1000:.2f} s", flush=True)

    def start(self, title, name):
        path = self.cluster.directory / f"{name}.json"
        path.write_text(json.dumps(keys_of(name)), encoding="utf-8")
        self.step(title, ["start", "-f", path, "--prune", "--percent", str(PERCENT)],
                  [name if is_chosen(each) else "old" for each in range(self.size)])
        share = 100 * self.running.count(name) / self.size
        # By chance, a smaller fleet may be further from 10%. The step has checked exactly which instances switched.
        assert self.size < 10_000 or 9 <= share <= 11, f"the release reaches 9 to 11%, not {share}%"


@pytest.fixture
def programs(library):
    return library("go", "build-checks").folder / "out"


@pytest.mark.parametrize("size", [pytest.param(1000, marks=pytest.mark.slow),
                                  pytest.param(10_000, marks=[pytest.mark.soak, pytest.mark.heavy])])
def test_a_release_reaches_the_same_tenth_of_a_fleet_before_and_after_a_failover(programs, cluster, size):
    Gateway(cluster.members[0].endpoint).commit({PREFIX + name: value for name, value in keys_of("old").items()})
    with Fleet(programs / "fleet", cluster, size) as fleet:
        assert fleet.read_state()["running"] == fleet.running, "the first versions"
        fleet.await_reports()
        fleet.start("a release", "first")
        cluster.leader().kill()
        cluster.wait_healthy(cluster.running())
        assert fleet.state()["running"] == fleet.running, "the failover changes no version"
        fleet.step("an abort just after a failover", ["abort"], ["old"] * size)
        fleet.start("a release after the failover", "second")
        fleet.step("a promotion", ["promote"], ["second"] * size)


@pytest.mark.cluster(nodes=1)
def test_etcds_resolver_for_grpc_and_keels_services_understand_each_other(programs, cluster):
    done = subprocess.run([programs / "grpcnaming", cluster.members[0].endpoint], capture_output=True, text=True, check=False, timeout=600)
    assert done.returncode == 0, done.stderr[-2000:]
