"""Tests `keelctl cluster init` and `cluster join`: a mistake or a kill gives a clear error or a clean repeat, and never a second cluster."""

import concurrent.futures
import itertools
import json
import re
import shutil
import signal
import subprocess

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import field
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl
from tests.support.tls_cluster import Authority


def test_two_hosts_join_at_once_and_all_commands_can_be_repeated(site):
    a, b, c = (site[name] for name in "abc")
    (token, url), = re.findall(r"  echo (\S+) \| keelctl cluster join (\S+)", a.init())
    printed = url, "--token", token
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert all("It votes" in output for output in pool.map(lambda host: host.join(printed), (b, c)))
    a.ctl("put", "k", "v")
    a.ctl("token", "revoke", printed[-1])
    a.init()
    b.init()
    assert a.ctl("token", "list", "-w=json").strip() == "[]"
    c.kill()
    c.join(printed)
    c.join(printed, "--name=other", fails="already has the member c")
    c.join(printed, "--read-replica", fails="keeps its role")
    assert not (b.folder / "recovery.key").exists()
    assert c.names() == ["a", "b", "c"]
    a.ctl("member", "add", "d", "--peer-urls=https://127.0.0.1:1", fails="keelctl token create")
    wait_for("the first profile knows all members", lambda: (a.folder / "data/endpoints").read_text().count("https") == 3)
    a.kill()
    assert a.ctl("get", "k") == "k\nv\n"


def test_of_two_hosts_that_join_at_once_with_one_name_only_one_gets_it(site):
    a, b, c = (site[name] for name in "abc")
    a.init()
    invitation = a.invite("--joins=3")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        joins = {host: pool.submit(host.join, invitation, "--name=twin") for host in (b, c)}
    refused, = (host for host, join in joins.items() if join.exception())
    assert "choose another --name" in str(joins[refused].exception())
    refused.join(invitation, "--name=other")
    assert a.names() == ["a", "other", "twin"]


def test_a_wrong_expired_or_revoked_token_changes_nothing(site):
    a, b = *site.start("a", "--", f"--audit-log-path={site.folder}/audit"), site["b"]
    *start, token = a.invite()
    b.join([*start, token[:40]], fails="not a whole join token")
    b.join([*start, token + "0"], fails="is wrong or was revoked")
    a.ctl("token", "revoke", token)
    b.join([*start, token], fails="is wrong or was revoked")
    short = a.invite("--ttl=1ms")
    wait_for("only the token of init is valid", lambda: len(json.loads(a.ctl("token", "list", "-w=json"))) == 1)
    b.join(short, fails="expired at")
    b.join(a.invite(), "--name=a", fails="choose another --name")
    b.join(a.invite(), "--address=192.0.2.1", fails="an address of this host")
    b.join(a.invite(), f"--address={a.endpoint}", fails="uses the port")
    b.join(a.invite(), "--", "--bogus=1", fails="bogus")
    b.ctl("get", "k", fails="keelctl.conf")
    assert a.names() == ["a"] and not list(b.folder.glob("ca/*")) and not b.is_running()
    path = site.folder / "token"
    assert "keel1_" not in a.ctl("token", "create", f"--token-file={path}")
    b.join([a.endpoint, f"--token-file={path}"])
    audit = site.folder / "audit"
    wait_for("the join is audited", lambda: any("Setup/Join" in line and '"allowed"' in line for line in audit.read_text().splitlines()))
    assert path.read_text().strip().split("_")[-1] not in audit.read_text() + a.log()


@pytest.mark.parametrize("shown", [["false"], ["true"], ["true", "false"]], ids="+".join)
def test_a_false_cluster_never_gets_the_secret(site, shown):
    a, = site.start("a")
    false = Authority(site.folder / "false")
    certificate, key = (open(path, "rb").read() for path in false.issue("server"))
    cas = {"true": (a.folder / "ca.pem").read_bytes(), "false": (site.folder / "false/ca.pem").read_bytes()}
    calls = []

    def method(name):
        return grpc.unary_unary_rpc_method_handler(lambda *_: calls.append(name) or field(2, b"".join(cas[each] for each in shown)))
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1),
                         [grpc.method_handlers_generic_handler("keel.api.Setup", {name: method(name) for name in ("GetCa", "Join")})])
    server.add_secure_port(site["false"].endpoint, grpc.ssl_server_credentials([(key, certificate)]))
    server.start()
    try:
        site["b"].join([site["false"].endpoint, *a.invite()[1:]], fails="is not the cluster that has made this token")
    finally:
        server.stop(None).wait()
    assert set(calls) == {"GetCa"}


def test_a_lost_disk_starts_no_second_cluster_and_one_command_replaces_it(site):
    a, b, c = site.start("abc")
    a.ctl("put", "k", "v")
    invitation = b.invite("--joins=2")
    site["d"].join(invitation, "--replace=c", "--timeout=1s", fails="c is still running")
    site["d"].join(invitation, "--replace=x", fails="there is no member x")
    for host in (a, c):
        invitation = b.invite()
        host.kill()
        shutil.rmtree(host.folder / "data")
        started = subprocess.run([program_path("keeld"), f"--flagfile={host.folder}/keeld.flags"], capture_output=True, text=True, check=False)
        assert started.returncode != 0 and f"--replace {host.name}" in started.stderr
        if host is a:
            assert subprocess.run([*started.args, "--check"], capture_output=True, check=False).returncode == 1
        host.init(fails="second, empty cluster")
        host.join(invitation, fails=f"add --replace {host.name}")
        for _ in range(2):
            assert "Voters in the cluster: 3" in host.join(invitation, "--replace", host.name)
    b.kill()
    assert c.ctl("get", "k") == "k\nv\n"


def test_a_read_replica_serves_reads_and_watches_and_never_votes(site):
    a, = site.start("a")
    app = a.add_app("shop", "--prefix=shop/")
    replicas = site["r"], site["s"]
    for replica in replicas:
        replica.join(a.invite(), "--read-replica")
    at_replica = {**app, "KEELCTL_ENDPOINTS": ",".join(replica.endpoint for replica in replicas)}
    with subprocess.Popen([program_path("keelctl"), "watch", "shop/k", "--rev=1"], env={**ENVIRONMENT, **at_replica},
                          stdout=subprocess.PIPE, text=True) as watch:
        try:
            for value in "123":
                a.ctl("put", "shop/k", value)
                assert keelctl("get", "shop/k", **at_replica) == f"shop/k\n{value}\n"
                assert "".join(itertools.islice(watch.stdout, 3)) == f"PUT\nshop/k\n{value}\n"
        finally:
            watch.kill()
    a.ctl("member", "promote", "r", fails="never votes")
    a.send(signal.SIGSTOP)
    replicas[0].ctl("get", "shop/k", f"--endpoints={replicas[0].endpoint}", "--command-timeout=1s", fails="Error")
    a.send(signal.SIGCONT)
    for replica in replicas:
        replica.kill()
    a.ctl("put", "shop/k", "alone")


def test_a_member_with_another_ca_counts_as_running(site):
    a, b = site.start("ab")
    b.kill()
    keelctl("cert", f"--dir={site.folder}/other")
    for name in ("ca.pem", "ca.key"):
        shutil.copy(site.folder / "other" / name, b.folder / "ca")
    b.restore("--replace", fails="2 of 2 voters are intact")
    assert a.is_running()


def test_a_read_replica_continues_a_lost_cluster_with_the_recovery_key(site):
    a, r = *site.start("a"), site["r"]
    r.join(a.invite(), "--read-replica")
    a.ctl("put", "k", "v")
    r.ctl("get", "k", f"--endpoints={r.endpoint}")
    assert " replica " in r.ctl("status")
    a.kill()
    r.restore("--replace", fails="lacks the key of the CA")
    assert "its clients trust it" in r.restore("--replace", f"--recovery-key={a.folder}/recovery.key")
    site["b"].join(r.invite())
    assert site["b"].ctl("get", "k") == "k\nv\n" and " replica " not in r.ctl("status")


def kill_at_rename(number, *words):
    """Each lasting step on a host is a rename. Returns false if the command has fewer of them."""
    tracer = ["strace", "--output=/dev/null", f"--inject=/^rename:signal=KILL:when={number}"]
    done = subprocess.run([*tracer, program_path("keelctl"), "cluster", *words], env=ENVIRONMENT, capture_output=True, text=True, check=False)
    assert done.returncode in (0, -signal.SIGKILL), done.stderr
    return done.returncode != 0


def test_an_init_that_is_killed_at_any_step_can_be_repeated(site):
    for step in itertools.count(1):
        host = site[f"h{step}"]
        if not kill_at_rename(step, "init", *host.place):
            break
        host.init()
        assert "Status: true" in host.ctl("auth", "status") and (host.folder / "recovery.key").exists()
        host.kill()
        shutil.rmtree(host.folder)
    assert step > 10


def finish_and_leave(first, host, invitation):
    assert "It votes" in host.join(invitation)
    assert first.names() == ["a", host.name]
    first.ctl("member", "remove", host.name)
    wait_for("the removed member ends", lambda: not host.is_running())
    shutil.rmtree(host.folder)


def test_a_join_that_is_killed_at_any_step_can_be_repeated(site):
    a, b = *site.start("a"), site["b"]
    for step in itertools.count(1):
        invitation = a.invite()
        if not kill_at_rename(step, "join", *invitation, *b.place):
            break
        finish_and_leave(a, b, invitation)
    assert step > 8


def test_a_join_survives_a_power_failure_at_each_step_of_the_first_start(site):
    a, b = *site.start("a"), site["b"]
    for event in ("starting", "directory_open", "joining", "started", "members count=2"):
        invitation = a.invite()
        with subprocess.Popen([program_path("keelctl"), "cluster", "join", *invitation, *b.place], env=ENVIRONMENT) as command:
            wait_for(f"keeld logs {event}", lambda event=event: f"event={event}" in b.log(), 120, pause_s=0.001)
            b.send(signal.SIGKILL)
            command.kill()
        wait_for("keeld has ended", lambda: not b.is_running())
        finish_and_leave(a, b, invitation)
