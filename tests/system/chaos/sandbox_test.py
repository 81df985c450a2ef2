"""Tests keel-sandbox. The cases see each fault as a client does."""

import base64
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import time
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.ports import free_ports
from tests.support.sandbox import TIMEOUT_S, Sandbox

SILENCE_S = 0.3  # a slow machine can only make a reply later
NOBODY = 65534


@pytest.fixture
def sandbox(request, keeld):
    """A sandbox with the options of the test's mark `cluster`."""
    mark = request.node.get_closest_marker("cluster")
    with Sandbox(keeld, **(mark.kwargs if mark else {})) as running:
        yield running


def call(endpoint, path, request=None, timeout_s=TIMEOUT_S):
    with urllib.request.urlopen(f"http://{endpoint}/v3/{path}", json.dumps(request or {}).encode(), timeout_s) as response:
        return json.load(response)


def key(text):
    return base64.b64encode(text.encode()).decode()


def write(endpoint, name):
    wait_for(f"a write through {endpoint}", lambda: call(endpoint, "kv/put", {"key": key(name)}), TIMEOUT_S)


def has_key(endpoint, name):
    """Reads the member's own copy."""
    return "kvs" in call(endpoint, "kv/range", {"key": key(name), "serializable": True})


def failure_of(endpoint, path="maintenance/status", request=None):
    """Returns the type of the error of a call, or None."""
    try:
        call(endpoint, path, request, SILENCE_S)
    except OSError as error:
        return type(error.reason if type(error) is urllib.error.URLError else error)  # pylint: disable=unidiomatic-typecheck
    return None


def cuts_of(sandbox):
    return {f"{link['from']}>{link['to']}" for link in sandbox.status()["links"] if link["cut"]}


def both_ways(*pairs):
    return {">".join(ends) for pair in pairs for ends in (pair.split("-"), pair.split("-")[::-1])}


def states_of(sandbox):
    return [member["state"] for member in sandbox.status()["members"]]


def test_a_leader_that_is_cut_off_is_replaced_and_catches_up(sandbox):
    old = sandbox.run("cut", "leader").split()[0]
    new = sandbox.run("leader")
    assert new != old, "the command leader does not name the member that is cut off"
    write(sandbox.endpoints[new], "during")
    assert not has_key(sandbox.endpoints[old], "during"), "clients still reach the old leader, and the write does not"
    assert failure_of(sandbox.endpoints[old], "kv/put", {"key": key("lost")}), "the old leader accepts no write"
    wait_for("the old leader steps down", lambda: sandbox.member(old)["role"] == "leaderless", TIMEOUT_S)
    assert "is cut." in sandbox.run("status")
    sandbox.run("heal")
    assert has_key(sandbox.endpoints[old], "during"), "the old leader has caught up when heal returns"
    assert "All links work." in sandbox.run("status")


def test_discovered_addresses_go_through_the_faults_and_a_login_hides_no_leader(sandbox):
    first = sandbox.endpoints["n1"]
    assert sandbox.run("endpoints") == ",".join(sandbox.endpoints.values())
    assert call(first, "kv/range", {"key": key("\0"), "range_end": key("\0")}).get("kvs") is None, "keys of the tool"
    members = wait_for("the list of members", lambda: [(each["name"], *each["clientURLs"]) for each in
                                                       call(first, "cluster/member/list")["members"]], TIMEOUT_S)
    assert dict(members) == {name: f"http://{endpoint}" for name, endpoint in sandbox.endpoints.items()}
    cut = re.fullmatch(r"(n\d) <-> n\d,n\d,clients is cut", sandbox.run("cut", "follower", "--clients"))[1]
    assert failure_of(sandbox.endpoints[cut]) == TimeoutError
    sandbox.run("heal", cut)
    # The request arrives, and its reply is lost.
    with socket.create_connection(("127.0.0.1", sandbox.port)) as connection:
        connection.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert "200" in connection.recv(65536).decode()
        sandbox.run("cut", "n1", "clients", "--one-way")
        body = json.dumps({"key": key("doubtful")})
        connection.sendall(f"POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        wait_for("the write takes effect", lambda: has_key(sandbox.endpoints["n3"], "doubtful"), TIMEOUT_S)
        connection.settimeout(SILENCE_S)
        try:
            assert b"revision" not in connection.recv(65536), "the reply is held"
        except TimeoutError:
            pass
    sandbox.run("heal")
    sandbox.run("delay", "100ms", "clients")
    began = time.monotonic()
    call(first, "maintenance/status")
    assert time.monotonic() - began >= 0.2, "the request and the reply are both delayed"
    sandbox.run("heal", "clients")
    assert sandbox.status()["links"] == []
    call(first, "auth/user/add", {"name": "root", "password": "root"})
    call(first, "auth/user/grant", {"user": "root", "role": "root"})
    call(first, "auth/enable")
    sandbox.run("restart", "leader")


def test_processes_freeze_die_and_return_with_their_data(sandbox):
    write(sandbox.endpoints["n1"], "before")
    frozen = sandbox.run("freeze", "leader").split()[1]
    assert "T (stopped)" in pathlib.Path(f"/proc/{sandbox.member(frozen)['pid']}/status").read_text(encoding="utf-8")
    assert failure_of(sandbox.endpoints[frozen]) == TimeoutError
    killed = sandbox.run("kill", "leader").split()[1]
    assert killed != frozen, "kill has waited for the next leader"
    assert failure_of(sandbox.endpoints[killed]) == ConnectionRefusedError
    assert sorted(states_of(sandbox)) == ["frozen", "killed", "running"]
    assert "no member reaches a majority" in sandbox.fail(1, "leader")
    assert f"{killed} is down" in sandbox.fail(1, "freeze", killed)
    with socket.create_server(("127.0.0.1", int(sandbox.endpoints[killed].split(":")[1]))):
        assert f"cannot start {killed}" in sandbox.fail(1, "restart", killed)
    sandbox.run("restart", killed)
    assert has_key(sandbox.endpoints[killed], "before"), "the member serves its data when restart returns"
    os.kill(sandbox.member(killed)["pid"], signal.SIGKILL)
    wait_for("the sandbox notices the exit", lambda: f"{killed} has exited" in sandbox.output(), TIMEOUT_S)
    assert sandbox.member(killed)["state"] == "exited"
    sandbox.run("heal")
    assert states_of(sandbox) == ["running"] * 3
    pids = {member["pid"] for member in sandbox.status()["members"]}
    sandbox.run("restart", "all")
    assert pids & {member["pid"] for member in sandbox.status()["members"]} == set(), "processes that were not replaced"
    assert all(has_key(endpoint, "before") for endpoint in sandbox.endpoints.values()), "all members have their data"


def test_a_slow_disk_lasts_until_a_heal_or_a_restart(sandbox):
    def delays():
        return [member["sync_delay_ms"] for member in sandbox.status()["members"]]

    assert sandbox.run("slow-disk", "100s") == "each sync of n1,n2,n3 is delayed by 100000 ms"
    assert failure_of(sandbox.endpoints["n1"], "kv/put", {"key": key("slow")}) is TimeoutError
    assert "Each sync of n2 is delayed by 100000 ms." in sandbox.run("status")
    sandbox.run("heal")
    sandbox.run("slow-disk", "1h", "n1")
    sandbox.run("slow-disk", "5ms", "n2,n3")
    assert delays() == [3_600_000, 5, 5]
    sandbox.run("restart", "n1")
    assert delays() == [0, 5, 5]
    write(sandbox.endpoints["n2"], "after")
    assert "invalid time" in sandbox.fail(2, "slow-disk", "leader")


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_slow_disk_is_refused_if_it_would_have_no_effect(sandbox):
    script = sandbox.directory / "server"
    script.write_text(f'#!/bin/sh\nunset LD_PRELOAD\nexec {sandbox.program} "$@"\n')
    script.chmod(0o755)
    sandbox.program = script
    sandbox.start()
    assert "has not loaded the library" in sandbox.fail(1, "slow-disk", "1s")


def test_a_member_keeps_the_flags_of_a_restart_unless_it_refuses_them(sandbox):
    chosen = sandbox.run("restart", "follower", "--", "--leader-priority=5").split()[1]
    assert "did you mean" in sandbox.fail(1, "restart", chosen, "--", "--leader-priorty=1")
    command = pathlib.Path(f"/proc/{sandbox.member(chosen)['pid']}/cmdline").read_text(encoding="utf-8")
    assert command.endswith("\0--leader-priority=5\0"), command

    def has_handed_over():
        if any("event=leader_handover" in pathlib.Path(each["log"]).read_text(encoding="utf-8") for each in sandbox.status()["members"]):
            return True
        # On a slow machine, the member may have won an election instead.
        if sandbox.run("leader") == chosen:
            sandbox.run("restart", chosen)
        return False
    wait_for("a leader logs that it hands over", has_handed_over, TIMEOUT_S)


@pytest.mark.cluster(nodes=5)
def test_five_members_split_in_every_way(sandbox):
    assert sandbox.run("split", "n1,n2") == "split into n1,n2 | n3,n4,n5"
    assert cuts_of(sandbox) == both_ways("n1-n3", "n1-n4", "n1-n5", "n2-n3", "n2-n4", "n2-n5")
    write(sandbox.endpoints["n5"], "majority")
    assert not has_key(sandbox.endpoints["n1"], "majority"), "the minority does not get the write"
    for command, cuts in (("bridge n3", both_ways("n1-n4", "n1-n5", "n2-n4", "n2-n5")),
                          ("split n1,n2 n2,n3 n3,n4 n4,n5 n5,n1", both_ways("n1-n3", "n1-n4", "n2-n4", "n2-n5", "n3-n5")),
                          ("cut n1,n2 n3 --one-way", {"n1>n3", "n2>n3"})):
        sandbox.run("heal")
        sandbox.run(*command.split())
        assert cuts_of(sandbox) == cuts, command
    sandbox.run("heal")
    sandbox.run("delay", "20ms-30ms")
    assert [(link["delay_ms"], link["jitter_ms"]) for link in sandbox.status()["links"]] == [(20, 10)] * 20
    began = time.monotonic()
    write(sandbox.endpoints["n1"], "slow")
    assert time.monotonic() - began >= 0.04, "a write needs a round trip between members"
    assert sandbox.run("bridge", "n2") == "n1,n3 <-> n4,n5 is cut, and n2 is between them"
    assert sandbox.run("cut", "all") == "every link among n1,n2,n3,n4,n5 is cut"
    assert "No member reaches a majority" in sandbox.run("status")


def test_a_seed_repeats_a_schedule_which_ends_healed(sandbox):
    def commands_in(output):
        return re.findall(r"^ *[\d.]+ s  (.*?) *#", output, re.MULTILINE)

    def run_until(count, *flags):
        log = sandbox.directory / "random.log"
        with open(log, "wb") as file, sandbox.spawn("random", *flags, stdout=file, stderr=file) as schedule:
            try:
                wait_for(f"{count} steps", lambda: schedule.poll() or len(commands_in(log.read_text())) >= count, 5 * TIMEOUT_S)
                assert "another random schedule runs" in sandbox.fail(1, "random")
            finally:
                schedule.send_signal(signal.SIGINT)
        assert (schedule.returncode, sandbox.status()["links"], states_of(sandbox)) == (130, [], ["running"] * 3), log.read_text()
        return log.read_text()

    commands = commands_in(run_until(42, "--interval=2ms", "--seed=7"))
    assert {command.split()[0] for command in commands} == {"cut", "split", "bridge", "delay", "freeze", "kill", "restart", "heal"}
    assert commands[2:6] == ["cut all clients --one-way", "heal", "kill all", "heal"], "the outages come early"
    output = run_until(6, "--interval=2ms", "--seed=7")
    assert "killed n1,n2,n3; an outage of 0.008 s" in output
    assert "--seed 7" in output
    assert commands_in(output)[:6] == commands[:6]
    assert commands_in(run_until(6, "--interval=2ms", "--seed=8"))[:6] != commands[:6], "another seed gives other steps"
    # The time ends during the first fault.
    commands = commands_in(sandbox.run("random", "--time=0.5", "--interval=1h", "--faults=bridge"))
    assert [command.split()[0] for command in commands] == ["bridge", "heal"]
    assert commands_in(run_until(1, "--interval=1h", "--faults=freeze"))[1:] == ["heal"], "the step after Ctrl-C"


def test_mistakes_get_clear_errors_and_change_nothing(sandbox):
    for command, message in (("cut n4", "unknown member 'n4': want n1 to n3"), ("kill n1,x", "unknown member 'x'"),
                             ("cut", "want cut A [B]"), ("cut n1 n1", "both ends"), ("freeze clients", "only members"),
                             ("split all", "separate no members"), ("bridge n1,n2", "one member"), ("delay 50", "such as 50ms"),
                             ("delay 1h", "up to 10s"), ("kill n1 --one-way", "not of kill"), ("explode", "unknown command"),
                             ("start --nodes 4", "1, 3 or 5"), ("start 5", "wrong arguments"), ("status --port 80", "invalid port"),
                             ("unfreeze n1", "use heal"),
                             ("start --election-timeout=500", "follow --"), ("restart -- --leader-priority=5", "want restart MEMBERS"),
                             ("random --faults flood", "choose from"), ("random --time soon", "invalid time"), ("", "name a command")):
        assert message in sandbox.fail(2, *command.split())
    for flags in ((), ("--detach",)):
        assert f"a sandbox already runs at port {sandbox.port}" in sandbox.fail(1, "start", *flags)
        assert f"port {sandbox.port + 2} is in use" in sandbox.fail(1, "start", *flags, f"--port={sandbox.port + 2}")
    assert "no sandbox runs" in sandbox.fail(3, "status", f"--port={sandbox.port + 1}")
    assert (sandbox.status()["links"], states_of(sandbox)) == ([], ["running"] * 3)
    sandbox.run("stop")
    assert "no-such-flag" in sandbox.fail(1, "start", "--detach", "--", "--no-such-flag")
    assert "there is no program /nowhere" in sandbox.fail(1, "start", "--server=/nowhere")
    assert sandbox.leftovers() == []


@pytest.mark.cluster(starts=False)
def test_nothing_is_left_after_a_signal(sandbox):
    for number, code in ((signal.SIGKILL, -signal.SIGKILL), (signal.SIGINT, 0)):
        sandbox.start()
        sandbox.run("freeze", "n1")
        assert len(sandbox.leftovers()) >= 5, "the test sees the members, the tool and the data"
        sandbox.process.send_signal(number)
        assert wait_for_end(sandbox.process, TIMEOUT_S) == code
        wait_for("nothing is left", lambda: not sandbox.leftovers(), TIMEOUT_S)


@pytest.mark.cluster(starts=False)
def test_a_sandbox_with_a_directory_keeps_its_data(sandbox):
    sandbox.environment["KEEL_SANDBOX_PORT"] = str(free_ports(15)[0])
    start = ("start", "--detach", f"--dir={sandbox.home}", f"--server={sandbox.program}")
    sandbox.run(*start)
    call(sandbox.member("n1")["endpoint"], "kv/put", {"key": key("kept"), "value": key("yes")})
    assert sandbox.run("stop") == "stopped the members"
    assert "needs the same ports" in sandbox.fail(1, *start, "--nodes=1")
    sandbox.run(*start)
    assert call(sandbox.member("n3")["endpoint"], "kv/range", {"key": key("kept")})["kvs"][0]["value"] == key("yes")


@pytest.mark.cluster(starts=False)
def test_a_script_without_root_starts_and_stops_a_sandbox(sandbox):
    # The copies show that the tool needs nothing from the source tree, which the user may not be able to read.
    for program in (sandbox.tool, sandbox.program):
        shutil.copy(program, sandbox.directory)
    sandbox.tool = sandbox.directory / sandbox.tool.name
    sandbox.directory.chmod(0o755)
    sandbox.home.chmod(0o777)
    sandbox.user = NOBODY if os.geteuid() == 0 else None
    sandbox.environment["KEEL_ARCHIVE"] = "/of/another/cluster"
    assert f"http://{sandbox.endpoints['n1']}/console" in sandbox.run("start", "--detach")
    call(sandbox.endpoints["n3"], "kv/range", {"key": key("ready")})
    sandbox.run("slow-disk", "1ms")
    sandbox.run("cut", "leader")
    sandbox.run("freeze", "leader")
    if sandbox.user:
        sandbox.user = NOBODY - 1
        assert "belongs to another user" in sandbox.fail(1, "stop")
        sandbox.user = NOBODY
    sandbox.run("stop")
    assert sandbox.leftovers() == []
    assert "no sandbox runs" in sandbox.fail(3, "stop")


def test_a_long_cut_keeps_no_abandoned_connections(sandbox):
    def count_descriptors():
        return len(os.listdir(f"/proc/{sandbox.process.pid}/fd"))

    sandbox.run("cut", "n1", "clients")
    before = count_descriptors()
    connections = [socket.create_connection(("127.0.0.1", sandbox.port)) for _ in range(200)]
    wait_for("the proxy accepts the connections", lambda: count_descriptors() > before + 150, TIMEOUT_S)
    for connection in connections:
        connection.sendall(b"GET /version HTTP/1.1\r\n\r\n")
        connection.close()
    wait_for("the proxy closes them", lambda: count_descriptors() < before + 50, TIMEOUT_S)
