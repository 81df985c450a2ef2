"""Runs every command of `keelctl --all` where it cannot work: with wrong flags, without a cluster
and without a majority.

Each command must soon exit with a code other than 0 and print one clear line to standard error
and nothing to standard output. It must not hang or die by a signal. The table below must contain
every command of the help. It also marks the commands that can work in these cases; for example,
a single member can report its status."""

import concurrent.futures
import os
import re
import subprocess
import tempfile

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.system.keelctl.calls import KEELCTL

pytestmark = pytest.mark.cluster(shared=True)
# A command that hangs is killed after this time. Its own timeout is one second, unless it must get a reply.
HANG_SECONDS = 60
# Most commands only wait for their timeout.
AT_ONCE = 8
NOBODY = "127.0.0.1:1"
NO_FILE = "/nonexistent/keel"

# Each command with typical arguments and its exceptions: the command may work anyway, it may report
# the problem on standard output and by its exit code, or it may print one more line for each
# endpoint that fails, as etcdctl does.
ALONE = "works without a majority"
OFFLINE = "works without a cluster"
SHOWS = "shows that there is no majority"
EACH = "names each endpoint"
COMMANDS = {
    "status": ("", (SHOWS,)), "doctor": ("--watch-for=200ms", (SHOWS,)), "top": ("--count=1 --interval=100ms", (ALONE,)), "tree": ("", (ALONE,)),
    "plan": ("", (ALONE,)), "put": ("key value", ()),
    "get": ("key", ()), "del": ("key", ()), "txn": ("", ()), "watch": ("key", ()), "compaction": ("1", ()),
    "add": ("key -1", ()), "ttl": ("key", ()),
    "lease grant": ("60", ()), "lease revoke": ("7b", ()), "lease timetolive": ("7b", ()), "lease list": ("", ()),
    "lease keep-alive": ("--once 7b", ()), "member add": ("name --peer-urls=http://127.0.0.1:2", ()),
    "member remove": ("7b", ()), "member update": ("7b --peer-urls=http://127.0.0.1:2", ()), "member list": ("", ()),
    "member promote": ("7b", ()), "member replace": ("name http://127.0.0.1:2", ()), "endpoint health": ("", (EACH,)),
    "endpoint status": ("", (ALONE,)), "endpoint hashkv": ("", (ALONE, EACH)), "alarm list": ("", (ALONE,)), "alarm disarm": ("", (ALONE,)),
    "defrag": ("", (ALONE,)), "move-leader": ("7b", ()), "lock": ("name", ()), "elect": ("name value", ()),
    "snapshot save": ("{folder}/saved.keel", (ALONE,)), "snapshot status": (NO_FILE, ()), "snapshot verify": (NO_FILE, ()),
    "snapshot restore": (f"{NO_FILE} --data-dir={{folder}}/restored", ()), "export": ("", ()), "import": ("{folder}/keys.jsonl", ()),
    "restore": (f"{NO_FILE} --drill --data-dir={{folder}}/restored --name=a --initial-cluster=a=http://{NOBODY}", ()), "archive status": (NO_FILE, ()),
    "archive verify": (NO_FILE, ()), "archive drop-fork": (f"{NO_FILE} --timeline=7b", ()), "cert": ("--dir={folder}/certs", (OFFLINE, ALONE)), "auth enable": ("", ()),
    "auth disable": ("", ()), "auth status": ("", ()), "auth revoke-tokens": ("", ()), "user add": ("name:password", ()), "user get": ("name", ()),
    "user list": ("", ()), "user delete": ("name", ()), "user passwd": ("name --interactive=false", ()), "user grant-role": ("name role", ()),
    "user revoke-role": ("name role", ()), "role add": ("role", ()), "role get": ("role", ()), "role list": ("", ()),
    "role delete": ("role", ()), "role grant-permission": ("role read key", ()), "role revoke-permission": ("role key", ()),
    "migrate": (f"--from={NOBODY} --dry-run", ()), "standby promote": ("", ()),
    "cluster upgrade": ("", ()), "switchover confirm": ("", ()), "switchover undo": ("", ()),
    "standby follow": (f"--from={NOBODY} --work-dir={{folder}}/work", ()),
    "settings list": ("", ()), "settings set": ("archive /nonexistent", ()), "settings reset": ("max-txn-ops", ()),
    "cluster init": ("surplus", ()),  # tests/system/setup runs it without an argument
    "cluster join": (f"{NOBODY} --token=wrong --dir={{folder}}/joiner", ()), "app add": ("name --prefix=app/ --dir={folder}/app", ()),
    "cluster move": ("a=127.0.0.2 --dir={folder}/moved", ()), "app list": ("", ()), "app remove": ("name", ()),
    "cluster lock-out": ("name", ()), "cluster new-recovery-key": ("{folder}/new.key", ()), "token create": ("", ()), "token list": ("", ()), "token revoke": ("0123abcd", ()),
    **{f"table {verb}": ("orders", ()) for verb in ("create", "list", "query", "verify")}, "table drop": ("orders --yes", ()),
    **{f"table {verb}": ("orders 1", ()) for verb in ("get", "delete")},
    "table export": ("orders", ()), "table import": ("orders {folder}/keys.jsonl", ()),
    "table retire": (f"orders --before=at=1d --to=postgresql://{NOBODY}/db --yes", ()), "purge": ("--yes", ()),
    "feed": ("orders", ()),  # with --to, it waits for both sides; tests/system/feed tests that it gives up
    "table insert": ("orders {{}}", ()), "table update": ("orders 1 status=paid", ()), "queue enqueue": ("mails 1", ()),
    **{f"queue {verb}": ("mails", ()) for verb in ("create", "list", "dead")}, "queue retry": ("mails 1", ()), "queue drop": ("mails --yes", ()),
    "history": ("key", ()), "diff": ("key --from=1", ()), "undo": ("--prefix=key --to-revision=1", ()),
    "console": ("surplus", ()),  # it would run until Ctrl-C; tests/system/console tests its refusals
    "demo": ("surplus", ()),  # demo_test.py runs it without an argument
    "apply": ("-f {folder}/keys.jsonl --format=json", ()), "render": ("--env=app/ --exec=true", ()),
    "history keep": ("app/ --for=1d", ()), "instances": ("", ()), "services": ("", ()),
    "services register": ("orders", ()),  # with an address, it waits for the cluster
    "rollout status": ("", ()), "rollout widen": ("--prefix=app/ --percent=50", ()),
    "rollout start": ("--prefix=app/ -f {folder}/keys.jsonl --format=json --percent=10", ()),
    **{f"rollout {step}": ("--prefix=app/", ()) for step in ("promote", "abort")},
    "version": ("", (OFFLINE, ALONE)), "completion": ("bash", (OFFLINE, ALONE)), "man": ("", (OFFLINE, ALONE)),
}


def helped():
    """Returns the commands that the help lists."""
    text = subprocess.run([KEELCTL, "--help", "--all"], capture_output=True, text=True, check=True).stdout
    listing = text[text.index("Usage:") : text.index("Global options:")]
    return re.findall(r"^  ([a-z-]+(?: [a-z-]+)?)  +\S", listing, re.MULTILINE)


def timeout_of(command, works):
    """A command that must get a reply needs time on a busy machine."""
    if works == ALONE and command in ("status", "doctor", "top", "plan"):
        return 10  # these also wait out their timeout for the majority
    return 30 if works in COMMANDS[command][1] else 1


def call(endpoint, folder, command, *more, timeout_s):
    words = [*command.split(), *COMMANDS[command][0].format(folder=folder).split(), *more]
    try:
        return subprocess.run(
            [KEELCTL, f"--endpoints={endpoint}", f"--command-timeout={timeout_s}s", f"--dial-timeout={timeout_s}s", *words],
            input="\n\n\n", text=True, capture_output=True, timeout=HANG_SECONDS, check=False, env=ENVIRONMENT)
    except subprocess.TimeoutExpired as error:
        raise AssertionError(f"keelctl {' '.join(words)} hangs: {error.stdout!r} {error.stderr!r}") from error


def refuses(result, command, each=False):
    said = f"keelctl {command}: {result.returncode}, {result.stdout!r}, {result.stderr!r}"
    lines = 2 if each else 1
    if result.returncode <= 0 or len(result.stderr.splitlines()) != lines or result.stdout:
        raise AssertionError(said)


def shows(result, command):
    if result.returncode != 1 or result.stderr or "no-quorum" not in result.stdout:
        raise AssertionError(f"keelctl {command}: {result.returncode}, {result.stdout!r}, {result.stderr!r}")


def judge(endpoint, works, extra=()):
    """Runs all commands with this endpoint and reports all failures together."""
    def failure_of(command):
        otherwise = COMMANDS[command][1]
        try:
            result = call(endpoint, folder, command, *extra, timeout_s=timeout_of(command, works))
            if works in otherwise:
                assert result.returncode == 0, f"keelctl {command}: {result.stderr}"
            elif works == ALONE and SHOWS in otherwise:
                shows(result, command)
            else:
                refuses(result, command, each=EACH in otherwise and not extra)
        except AssertionError as error:
            return str(error)
        return ""

    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
        with open(os.path.join(folder, "keys.jsonl"), "w", encoding="utf-8") as keys:
            keys.write('{"key":"a2V5","value":"dmFsdWU="}\n')
        failures = [failure for failure in pool.map(failure_of, COMMANDS) if failure]
    assert failures == [], "\n".join(failures)


def test_the_table_contains_every_command():
    assert sorted(COMMANDS) == sorted(helped())


def test_a_wrong_flag_gives_one_error_line(cluster):
    judge(cluster.members[0].endpoint, None, ["--no-such-flag"])
    judge(cluster.members[0].endpoint, None, ["--command-timeout=nonsense"])


def test_a_request_that_is_too_large_names_the_limit(cluster):
    puts = "".join(f"put {number} v\n" for number in range(129))
    for command, text, flag in (("put k", "v" * 1_600_000, "--max-request-bytes"), ("txn", f"\n{puts}\n\n", "--max-txn-ops")):
        assert flag in cluster.run_client(KEELCTL, *command.split(), stdin=text).stderr


def test_an_unreachable_cluster_gives_one_error_line():
    judge(NOBODY, OFFLINE)


def test_a_missing_majority_gives_one_error_line(cluster):
    last, others = cluster.members[2], cluster.members[:2]
    for member in others:
        member.kill()
    # A watch that has begun waits for the next leader.
    wait_for("the last member has no leader", lambda: last.metric("etcd_server_has_leader") == 0)
    judge(last.endpoint, ALONE)
    wait_for("a timeout names the member", lambda: f"no leader: {last.endpoint}" in call(last.endpoint, "", "put", timeout_s=1).stderr)
    for member in others:
        member.start()
    cluster.wait_healthy()
