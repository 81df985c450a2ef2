"""Tests `keel-sandbox explore`: what each fault shows to a program, and that only real failures become findings."""

import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import textwrap

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.support.settings import BIN, ROOT, program_path

PRELUDE = """import os, pathlib, sys, time, keel
RUN = pathlib.Path(os.environ["KEEL_RUN_DIR"])
client = keel.Client()
"""
CHARGE = "keelctl add balance -30 && keelctl put paid yes"
CHARGED_ONCE = 'balance=$(keelctl get balance --print-value-only); echo "the balance is $balance"; [ "$balance" = -30 ]'


class Explorer:
    def __init__(self, folder):
        self.folder = folder
        (folder / "tmp").mkdir()
        self.environment = {**ENVIRONMENT, "PATH": f"{os.path.dirname(program_path('keel-sandbox'))}:{BIN}:{os.environ['PATH']}", "TMPDIR": str(folder / "tmp"),
                            "PYTHONPATH": str(ROOT / "client/python"), "PYTHONPYCACHEPREFIX": str(ROOT / "build/pycache")}

    def python(self, code):
        path = self.folder / f"{len(list(self.folder.glob('*.py')))}.py"
        path.write_text(PRELUDE + textwrap.dedent(code))
        return f"exec {sys.executable} {path.name}"

    def start(self, program, *flags, **commands):
        flags = ["--timeout=2m", *(f"--{role}={command}" for role, command in commands.items()), *flags]
        return self.start_line(shlex.join(["exec", "keel-sandbox", "explore", *flags, "--", "sh", "-c", program]))

    def start_line(self, line):
        return subprocess.Popen(line, shell=True, cwd=self.folder, env=self.environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def finish(self, code, process):
        report = process.communicate()[0]
        assert process.returncode == code, report
        wait_for("no process and no file is left", lambda: not self.leftovers())
        return report

    def __call__(self, code, program, *flags, **commands):
        return self.finish(code, self.start(program, *flags, **commands))

    def leftovers(self):
        found = os.listdir(self.folder / "tmp")
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                found += [process for name in ("cmdline", "environ") if bytes(self.folder / "tmp") in (process / name).read_bytes()]
        return found


@pytest.fixture
def explore(tmp_path):
    return Explorer(tmp_path)


def findings(report):
    return sorted(re.findall(r"^Finding \d+: (\S+ at call \d+)", report, re.MULTILINE))


def test_a_finding_shows_the_calls_the_check_and_a_line_that_replays_it(explore):
    report = explore(1, CHARGE, "--faults=kill-before,kill-after", check=CHARGED_ONCE)
    assert findings(report) == ["kill-after at call 1", "kill-after at call 2", "kill-before at call 2"]
    assert "  > program  add balance -30  -> -30\n" in report and "the balance is -60" in report
    assert "Not tried: the faults lost-reply," in report and "which need a rival" in report and "Notice" not in report
    page, heading = re.search(r"Remedy: .*\n +(.*)#(.*)", report).groups()
    assert re.search(f"^#+ {heading}$", (ROOT / page).read_text(), re.MULTILINE)
    replayed = explore.finish(1, explore.start_line(re.search(r"Replay: (.*)", report)[1]))
    assert findings(replayed) == ["kill-after at call 1"]


@pytest.mark.languages("python")
@pytest.mark.parametrize("flags", [(), pytest.param(("--real-time",), marks=pytest.mark.slow)])
def test_each_failing_write_shows_what_its_fault_says(explore, flags):
    program = explore.python("""
        client.get("ready")
        try:
            client.put("k", "first", timeout=6 if "real" in os.environ else 100)
            seen = "ok"
        except keel.KeelError as error:
            seen = type(error).__name__
        before = client.get("k")
        client.add("next", 1)
        with open("seen", "a") as file:
            print(seen, before, client.get("k"), file=file)
    """)
    explore.environment.update({"real": "1"} if flags else {})
    for fault, seen in (("lost-reply", "OutcomeUnknownError first first"), ("lost-request", "OutcomeUnknownError None None"),
                        ("late", "OutcomeUnknownError None first"), ("refused", r"(Unavailable|OutcomeUnknown)Error None None" if flags else "UnavailableError None None")):
        explore(0, program, f"--replay={fault}:put:1", *flags, check="true")
        assert re.fullmatch(seen, (explore.folder / "seen").read_text().splitlines()[-1])


def test_a_very_late_write_of_a_json_client_overwrites_a_newer_one(explore):
    put = """curl -sf -d '{"key": "aw==", "value": "%s"}' "http://$ETCDCTL_ENDPOINTS/v3/kv/put" """
    report = explore(1, f'curl -sf "$ETCDCTL_ENDPOINTS/version" && {put % "b2xk"} && {put % "bmV3"}', "--faults=late,very-late,lost-reply",
                     check="keelctl get k | grep new")
    assert findings(report) == ["very-late at call 1"] and "the late write arrives: put k = old" in report


@pytest.mark.languages("python")
def test_a_failure_that_needs_a_shortcut_is_no_finding(explore):
    """After a real pause, the program's own clock says that its lease has ended."""
    program = explore.python("""
        lease = client.lease(ttl=15)
        client.put("owner", "me", lease=lease)
        client.get("price")
        if lease.alive and (RUN / "rival-has-ended").exists():
            (RUN / "overlap").touch()
    """)
    report = explore(0, program, "--replay=pause:get:1", rival="keelctl get owner", check='! test -e "$KEEL_RUN_DIR/overlap"')
    assert "has failed at first, but not with real waiting" in report


@pytest.mark.languages("python")
def test_a_pause_longer_than_the_timeout_of_its_call_still_finds_a_lost_update(explore):
    """In real time the put times out, and the second start happens to repair the count."""
    program = explore.python("""
        with client.lock("counter", ttl=12):
            client.put("n", (client.get("n", int) or 0) + 1, timeout=6)
    """)
    report = explore(1, program, "--replay=pause:put:1", rival=program, check="keelctl get n | grep -x 2")
    assert "a lease of 12 s ends" in report and "timeout is shorter than the lease" in report


@pytest.mark.languages("python")
def test_a_ttl_that_was_cut_short_is_no_finding(explore):
    program = explore.python("""
        if client.txn(when=[keel.missing("permit")], then=[keel.Put("permit", "", ttl=12)]):
            with open(RUN / "permits", "a") as file:
                print(time.time(), file=file)
            client.get("k", timeout=6)
    """)
    report = explore(0, program, "--replay=pause:get:1", rival=program, check="""awk 'NR > 1 && $1 - last < 6 { exit 1 } { last = $1 }' "$KEEL_RUN_DIR/permits" """)
    assert "has failed at first, but not with real waiting" in report


def test_the_proxy_refuses_merged_calls_so_that_it_sees_each_one(explore):
    program = explore.python("""
        import grpc
        with grpc.insecure_channel(os.environ["KEELCTL_ENDPOINTS"].removeprefix("http://")) as channel:
            stream = channel.stream_stream("/keel.api.Batch/Calls")(iter([b""]))
            assert stream.code() == grpc.StatusCode.UNIMPLEMENTED
        client.put("k", "v")""")
    explore(0, program, "--faults=refused", check="true")


def test_a_client_of_etcd_meets_its_own_deadline(explore):
    report = explore(0, "etcdctl --command-timeout=4s put k v", "--replay=lost-reply:put:1", check="true")
    assert "Error: context deadline exceeded" in report


def test_a_lease_that_could_not_be_revoked_may_end_before_the_check(explore):
    program = 'id=$(keelctl lease grant 100 | cut -d " " -f 2); keelctl put --lease=$id up yes; keelctl lease revoke $id; true'
    assert "has failed at first" in explore(0, program, "--replay=refused:revoke-lease:1", check='test -z "$(keelctl get up)"')


def test_a_server_that_starts_slowly_gets_its_rival_before_the_driver(explore):
    explore(0, "sleep 0.5; keelctl watch k", "--faults=stale-watch", drive="true", rival="keelctl put k v", check="echo $KEEL_RIVAL_RAN >> orders")
    assert "before" in (explore.folder / "orders").read_text()


@pytest.mark.languages("python")
@pytest.mark.parametrize("code", [
    'client.txn(when=[keel.missing("done")], then=[keel.Add("balance", -30), keel.Put("done", "", ttl=100)])',
    """if client.txn(when=[keel.missing("lock")], then=[keel.Put("lock", "", ttl=100)]).succeeded:
    client.put("balance", -30)""",
    """if client.txn(when=[keel.missing("lock")], then=[keel.Put("lock", "", ttl=3600)]).succeeded:
    client.put("balance", -30)"""], ids=["the key records the charge", "the key is a lock", "no run can wait for the lock"])
def test_a_key_with_a_ttl_raises_no_alarm_at_a_restart(explore, code):
    report = explore(0, explore.python(code), "--faults=kill-after", check=CHARGED_ONCE)
    assert "PASSED" in report and ("if (done is missing) " in report or "if (lock is missing) " in report)


def test_a_lease_that_no_run_can_wait_for_is_named(explore):
    report = explore(0, "keelctl lease grant 3600 && keelctl put k v", "--faults=pause", rival="keelctl get k", check="true")
    assert "The end of a lease of 3600 s was not tried" in report and "also passes if the program does not run" in report


def test_a_failure_after_a_lease_that_no_run_can_wait_for_is_a_finding(explore):
    program = explore.python("""
        with client.lock("payout", ttl=300, wait=0.1):
            (RUN / f"paid-{os.getpid()}").touch()""")
    report = explore(1, program, "--replay=kill-before:revoke-lease:1", check='[ "$(ls "$KEEL_RUN_DIR" | wc -l)" = 1 ]')
    assert "could not wait for the end of a lease of 300 s, because --max-wait is shorter" in report


@pytest.mark.parametrize("broken, check, code, words", [
    ("-eq 2", "true", 0, "PASSED"),
    ("-gt 4", "true", 2, "There is no verdict, because the setup exits with 1"),
    ("-gt 2", CHARGED_ONCE, 2, "has failed, and could not be repeated")], ids=["once", "in a planned run", "in a repetition"])
def test_a_run_that_breaks_is_tried_again_and_never_passes(explore, broken, check, code, words):
    # The faults begin with the second run of a replay, and otherwise with the fourth.
    flags = ["--faults=kill-before"] if broken == "-gt 4" else ["--replay=kill-before:put:1"]
    assert words in explore(code, CHARGE, "--jobs=1", *flags, setup=f'echo >> runs; ! [ "$(wc -l < runs)" {broken} ]', check=check)


def test_runs_that_share_a_file_go_one_at_a_time(explore):
    report = explore(0, "keelctl put k v && echo mail >> mails", "--jobs=4", "--faults=refused,kill-before",
                     setup="rm -f mails; keelctl get k", check='count=$(wc -l < mails); sleep 0.2; [ "$count" = 1 ] && mkdir used && sleep 1 && rmdir used')
    assert "The runs disturb each other" in report


def test_calls_that_differ_get_a_notice_and_no_finding(explore):
    report = explore(0, 'keelctl put "order-$$" new; [ -e again ] || keelctl get once; touch again', "--faults=refused", check="true")
    assert "calls differ between runs: call 1" in report and "has not made the planned call, so it got no fault (1 run: refused:get:1)" in report


def test_a_rival_that_waits_and_a_program_that_hangs_are_reported(explore):
    program = 'flock "$KEEL_RUN_DIR/mutex" keelctl put k v || sleep 1000'
    report = explore(0, program, "--faults=pause,refused", rival=program, check="keelctl get k | grep v")
    assert "The rival waits for the paused program" in report and "A command hangs: the program has not ended" in report


def test_a_killed_server_and_its_driver_are_started_again(explore):
    server = 'cd "$KEEL_RUN_DIR"; echo $$ > pid; while :; do [ -e request ] && rm request && keelctl add balance -30 && touch reply; sleep 0.02; done'
    driver = 'cd "$KEEL_RUN_DIR"; until [ -e pid ]; do :; done; first=$(cat pid); touch request; until [ -e reply ]; do [ "$(cat pid)" = $first ] || exit 1; sleep 0.02; done'
    report = explore(1, server, "--faults=kill-before,kill-after", drive=driver, check=CHARGED_ONCE)
    assert findings(report) == ["kill-after at call 1"] and "the driver is started again" in report


@pytest.mark.languages("python")
def test_the_check_waits_for_a_worker_that_holds_a_task(explore):
    worker = explore.python("""
        def work(txn, task):
            time.sleep(1)
            txn.put("sent", "yes")
        client.work(keel.Queue("mails"), work).join()
    """)
    explore(0, worker, "--faults=kill-before", setup="keelctl queue create mails && keelctl queue enqueue mails 1", drive="true", check="keelctl get sent | grep yes")


@pytest.mark.languages("python")
def test_a_forgotten_variable_of_a_replay_hides_no_bug(explore):
    explore.environment.update(KEEL_SANDBOX_REPLAY="refused:add:1", KEEL_BIN=str(BIN))
    explore(1, CHARGE, "--faults=kill-after", check=CHARGED_ONCE)
    test = 'import keel.testing; keel.testing.explore(program=lambda client: client.add("n", 1), check=lambda client: None)'
    assert "unset KEEL_SANDBOX_REPLAY" in explore.finish(1, explore.start_line(shlex.join([sys.executable, "-c", test])))


def test_commands_get_no_profile_and_no_credentials(explore):
    explore.environment.update(KEELCTL_USER="root:secret", ETCDCTL_CACERT="ca.pem", KEELCTL_ENDPOINTS="127.0.0.1:1", KEEL_CACHE_DIRECTORY="cache")
    explore(0, 'test -z "$(ls "$KEEL_RUN_DIR")" && keelctl get k', "--faults=refused", check="env > variables")
    variables = dict(line.split("=", 1) for line in (explore.folder / "variables").read_text().splitlines() if re.match("KEEL|ETCD", line))
    assert variables.keys() - {"KEEL_BIN"} == {"KEELCTL_ENDPOINTS", "ETCDCTL_ENDPOINTS", "KEELCTL_CONFIG", "KEEL_RUN_DIR", "KEEL_RUN_PORT", "KEEL_RIVAL_RAN"}
    assert variables["KEELCTL_CONFIG"] == "/dev/null" and variables["KEEL_RIVAL_RAN"] == "after"


def test_a_test_that_cannot_be_explored_exits_with_2_and_says_why(explore):
    get = "keelctl get k"
    for words, program, flags in (("instead of a fixed one", "true", ["--check=true"]),
                                  ("the program exits with 3", "echo broken; exit 3", ["--check=true"]),
                                  ("the check fails", get, ["--check=echo wrong; false"]),
                                  ("the setup exits with 127", get, ["--check=true", "--setup=no-such-command"]),
                                  ("with --drive it must keep running", get, ["--check=true", "--drive=sleep 100"]),
                                  ("something outlives a run", get, ["--check=mkdir once"]),
                                  ("has not made the planned call", get, ["--check=true", "--replay=refused:put:1"]),
                                  ("the rival has not ended", get, ["--check=true", "--rival=sleep 1000", "--timeout=10s"]),
                                  ("the rival cannot be started", get, ["--check=true", "--rival=no-such-command"]),
                                  ("none of these faults fits", get, ["--check=true", "--faults=compacted"]),
                                  ("needs a check", get, []),
                                  ("choose from: lost-reply", get, ["--check=true", "--faults=cut"]),
                                  ("copy it from a finding", get, ["--check=true", "--replay=3"])):
        assert words in explore(2, program, *flags)


@pytest.mark.parametrize("number, code", [(signal.SIGINT, 130), (signal.SIGKILL, -signal.SIGKILL)])
def test_nothing_outlives_an_interrupted_exploration(explore, number, code):
    process = explore.start("sleep 1000 & keelctl get k; touch started; wait", check="true")
    wait_for("the program has started", (explore.folder / "started").exists)
    process.send_signal(number)
    explore.finish(code, process)
