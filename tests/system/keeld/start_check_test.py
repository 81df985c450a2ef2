"""Tests `keeld --check`, the same check in a running member, and what the doctor says about a member's setup."""

import json
import pathlib
import shutil
import socket
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import PATIENT_CLIENT
from tests.support.network import command, own_network
from tests.support.settings import program_path
from tests.support.tls_cluster import Authority, TlsCluster

pytestmark = pytest.mark.cluster(nodes=1, starts=False)
DOORS = {"client-no-tls", "no-logins", "peer-no-tls", "peer-no-auth", "peer-shared-ca"}


def check(member, *flags):
    """Returns the reasons for which the member could not start."""
    done = subprocess.run(
        [member.cluster.program, f"--name={member.name}", f"--data-dir={member.data_dir}", "--initial-cluster-token=test",
         f"--listen-client-urls={member.client_url}", f"--listen-peer-urls={member.peer_url}", *member.cluster.extra, *flags, "--check"],
        capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode in ((1, 2) if done.stderr else (0,)), done.stderr
    return done.stderr


def findings(cluster, *flags):
    said = cluster.run_client(program_path("keelctl"), "doctor", "-w", "json", "--watch-for=1ms", *PATIENT_CLIENT, *flags).stdout
    return {each["name"]: each["what"] for each in json.loads(said)}


def await_verdict(cluster, text):
    wait_for(f"the doctor says {text}", lambda: text in findings(cluster).get("cannot-restart", "nothing"), 60)


def list_files(directory):
    return {path: path.stat().st_ctime_ns for path in (directory, *directory.rglob("*"))}


def test_the_check_names_each_mistake_and_changes_nothing(cluster):
    member, here = cluster.members[0], cluster.directory
    before = list_files(here)
    assert check(member, f"--data-dir={here}/a/b", f"--log-outputs={here}/log", f"--audit-log-path={here}/audit", "--auto-tls",
                 f"--listen-metrics-urls=unix://{here}/socket") == ""
    assert list_files(here) == before
    cluster.start()
    assert check(member) == ""
    assert "in use" in check(member, f"--data-dir={here}/other")
    member.stop()
    before = list_files(here)
    assert check(member) == check(member, "--force-new-cluster") == ""
    assert "did you mean --name" in check(member, "--nme=a")
    assert "correct --name" in check(member, "--name=other")
    assert "is inside the data directory" in check(member, f"--archive={here}/other/../{member.data_dir.name}/backups/")
    assert "does not start empty" in check(member, f"--data-dir={here}")
    assert "Not a directory" in check(member, f"--data-dir={member.log_path}")
    mistakes = {"--initial-cluster-token": "other", "--listen-metrics-urls": "http://192.0.2.77:2381", "--audit-log-path": here / "a/b",
                "--encryption-key-file": here / "key", "--archive-key-file": here / "key"}
    said = check(member, *(f"{flag}={value}" for flag, value in mistakes.items()))
    assert [flag for flag in mistakes if flag not in said] == []
    assert list_files(here) == before
    (member.data_dir / "vote").write_text("damaged")
    assert "vote is damaged" in check(member)


def test_a_running_member_reads_its_flags_again(cluster):
    member, flags = cluster.members[0], cluster.directory / "flags"
    flags.write_text("")
    cluster.start(f"--flagfile={flags}")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        for line, verdict in (("--max-txn-ops=secret", "flags are invalid"), ("--force-new-cluster", "--force-new-cluster is set"),
                              (f"--listen-metrics-urls=http://127.0.0.1:{taken.getsockname()[1]}", "in use"),
                              (f"--data-dir={cluster.directory}/empty", "data directory"), ("--check", "flags are invalid"),
                              ("--encryption-key-command=false", "encryption key"), ("", "nothing")):
            flags.write_text(line)
            await_verdict(cluster, verdict)
            assert "secret" not in member.fetch("/metrics")[1]
    wait_for("the log has the details", lambda: "--max-txn-ops: invalid value" in member.log())


@pytest.mark.cluster(make=TlsCluster)
def test_a_renewed_key_that_only_root_can_read_is_found_before_the_restart(root, cluster):
    member, key = cluster.members[0], cluster.authority.path("server.key")
    cluster.program = shutil.copy(cluster.program, cluster.directory)  # the build may be in root's home
    command("chown", "-R", "65534", str(cluster.directory))
    member.runner = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    cluster.start()
    assert check(member) == ""
    for path in (key, member.data_dir / "vote"):
        pathlib.Path(path).chmod(0o600)
        shutil.chown(path, 0)
        await_verdict(cluster, f"{path}: Permission denied")
        assert f"{path}: Permission denied" in check(member)
    member.stop()
    member.start()
    assert wait_for_end(member.process, 60) == 1


@pytest.mark.cluster(make=TlsCluster)
def test_certificates_that_nobody_would_accept_fail_the_check(cluster):
    member, path = cluster.members[0], cluster.authority.path
    certificate, key = Authority(cluster.directory / "other").issue("server")
    assert check(member, f"--cert-file={certificate}", f"--key-file={key}") == "", "clients may trust another CA"
    assert "is not accepted by the CAs" in check(member, f"--peer-cert-file={certificate}", f"--peer-key-file={key}")
    assert "does not belong" in check(member, f"--key-file={key}")
    command("openssl", "x509", "-in", path("server.pem"), "-key", path("server.key"), "-days", "0", "-out", path("old.pem"))
    wait_for("the certificate expires", lambda: "has expired" in check(member, f"--cert-file={path('old.pem')}"))


def test_the_doctor_names_open_doors_only_beyond_loopback(root, cluster):
    member, authority = cluster.members[0], Authority(cluster.directory / "certificates")
    certificate, key = authority.issue("peer")
    public_clients = f"--listen-client-urls={member.client_url},http://10.77.0.254:2379"
    tls = ["--listen-peer-urls=https://10.77.0.254:2380", f"--peer-cert-file={certificate}", f"--peer-key-file={key}"]
    own_ca = [*tls, f"--peer-trusted-ca-file={authority.path('ca.pem')}"]
    with own_network():
        for flags, doors in (([], set()), (tls, {"peer-no-auth"}), (own_ca, set()),
                             ([*own_ca, f"--trusted-ca-file={authority.path('ca.pem')}"], {"peer-shared-ca"}),
                             ([public_clients, "--listen-peer-urls=http://0.0.0.0:2380"], {"client-no-tls", "no-logins", "peer-no-tls"})):
            if member.is_running():
                member.kill()
            cluster.start("--insecure", "--bcrypt-cost=4", *flags)
            wait_for(f"the doctor names {doors}", lambda: DOORS & set(findings(cluster)) == doors)
        for step in ("user add root:pw", "user grant-role root root", "auth enable"):
            assert cluster.etcdctl(*step.split()).returncode == 0
        wait_for("the doctor sees the logins", lambda: DOORS & set(findings(cluster, "--user=root:pw")) == {"client-no-tls", "peer-no-tls"})
