"""Tests a cluster that speaks TLS with clients of other projects: etcdctl, etcd3 for Python and
openssl. It also changes the certificates and the schemes of the running cluster."""

import pathlib
import re
import subprocess

import etcd3
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.support.steady_cluster import SteadyTlsCluster
from tests.support.tls_cluster import Authority, client_flags
from tests.system.conformance.calls import SECURE_SUITES, run
from tests.system.keelctl.calls import KEELCTL, join_as_printed

pytestmark = [pytest.mark.cluster(shared=True, make=SteadyTlsCluster),
              pytest.mark.usefixtures("three_client_threads")]


def keelctl(cluster, *arguments, ca="ca", client="client"):
    return subprocess.run(
        [KEELCTL, f"--endpoints={cluster.members[0].client_url}", *client_flags(cluster, ca, client),
         "--dial-timeout=20s", "--command-timeout=20s", *arguments],
        capture_output=True, text=True, check=False, timeout=60, env=ENVIRONMENT)


def s_client(cluster, *arguments, client="client"):
    """Returns what openssl says about a connection to the first member."""
    port = cluster.members[0].client_url.rsplit(":", 1)[1]
    path = cluster.authority.path
    result = subprocess.run(
        ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-CAfile", path("ca.pem"),
         "-cert", path(f"{client}.pem"), "-key", path(f"{client}.key"), *arguments],
        input="", capture_output=True, text=True, check=False, timeout=20)
    return result.stdout + result.stderr


def wait_for_log(member, start, text):
    wait_for(f"{text!r} in the log", lambda: text in member.log()[start:])


def test_etcdctl_reads_writes_and_watches(cluster):
    assert run(cluster, "put", "tls/a", "one") == "OK\n"
    for member in cluster.members:
        assert run(cluster, "get", "tls/a", endpoints=[member]) == "tls/a\none\n"
    assert run(cluster, "member", "list").count("https://") == 6, "both URLs of each member"


def test_the_python_client_reads_and_writes(cluster):
    path = cluster.authority.path
    port = int(cluster.members[0].client_url.rsplit(":", 1)[1])
    client = etcd3.client(host="localhost", port=port, ca_cert=path("ca.pem"), cert_cert=path("client.pem"),
                          cert_key=path("client.key"), timeout=30)
    client.put("tls/py", "x")
    assert client.get("tls/py")[0] == b"x"


def test_keelctl_works_and_says_what_is_wrong(cluster):
    assert keelctl(cluster, "put", "tls/keel", "x").stdout == "OK\n"
    status = keelctl(cluster, "status")
    assert status.returncode == 0, status.stdout + status.stderr
    member = cluster.members[0]
    start = len(member.log())
    refused = keelctl(cluster, "get", "tls/keel", ca="client")
    assert "is signed by no trusted CA" in refused.stderr
    assert len(refused.stderr.splitlines()) == 1, refused.stderr

    def is_logged():
        # Connect on every poll, because the member logs at most one refused client every ten seconds.
        keelctl(cluster, "get", "tls/keel", ca="client")
        return "the client refused the certificate of this server" in member.log()[start:]

    wait_for("the log to name the refusal", is_logged, 60)


def test_only_secure_versions_and_cipher_suites_are_accepted(cluster):
    for version in ("-tls1", "-tls1_1"):
        output = s_client(cluster, version, "-cipher", "ALL:@SECLEVEL=0")
        assert "Cipher is (NONE)" in output
    names = subprocess.run(["openssl", "ciphers", "ALL:COMPLEMENTOFALL:@SECLEVEL=0"], check=True, capture_output=True,
                           text=True).stdout.strip().split(":")
    accepted = set()
    for version, flag, ending in (("-tls1_2", "-cipher", ":@SECLEVEL=0"), ("-tls1_3", "-ciphersuites", "")):
        # Offer all suites that the server has not chosen yet, until it refuses the rest.
        offered = {name for name in names if name.startswith("TLS_") == (version == "-tls1_3")}
        while offered:
            chosen = re.search(r"Cipher is (\S+)", s_client(cluster, version, flag, ":".join(sorted(offered)) + ending))[1]
            if chosen == "(NONE)":
                break
            offered.remove(chosen)
            accepted.add(chosen)
    assert accepted == SECURE_SUITES


def test_clients_choose_the_protocol_and_resume_sessions(cluster):
    assert "ALPN protocol: h2" in s_client(cluster, "-alpn", "h2,http/1.1")
    assert "ALPN protocol: http/1.1" in s_client(cluster, "-alpn", "http/1.1")
    output = s_client(cluster, "-tls1_2", "-reconnect")
    assert output.count("Reused, TLSv1.2") == 5, output


@pytest.mark.cluster(nodes=1, shared=False)
def test_refused_clients_and_the_log_hear_the_reason(cluster):
    member = cluster.members[0]
    other = Authority(cluster.directory / "others", "other")
    for file in other.issue("stranger"):
        (cluster.authority.directory / pathlib.Path(file).name).write_bytes(pathlib.Path(file).read_bytes())
    assert "unknown ca" in s_client(cluster, "-ign_eof", client="stranger")

    def is_logged():
        # Connect on every poll, because the member logs at most one refused client every ten seconds.
        s_client(cluster, client="stranger")
        return "(CN=stranger) is signed by no trusted CA" in member.log()

    wait_for("the log to name the refused client", is_logged)


def test_new_certificates_are_used_without_a_restart(cluster):
    member = cluster.members[0]
    start = len(member.log())
    before = s_client(cluster, "-showcerts")
    cluster.authority.issue("server")
    wait_for_log(member, start, "event=tls_files_reloaded")
    after = s_client(cluster, "-showcerts")
    certificate = after[after.index("-----BEGIN"):after.index("-----END")]
    if certificate in before:
        raise AssertionError("the member still shows its old certificate")
    assert run(cluster, "put", "tls/rotated", "x") == "OK\n"


def test_the_certificate_of_a_client_does_not_make_a_member(cluster):
    leader = cluster.leader()
    member = cluster.others(leader)[0]
    for hosts, reason in (("", "names no host"), ("DNS:other.example", "not for the peer URLs")):
        certificate, key = cluster.authority.issue("impostor", hosts=hosts)
        member.stop()
        start = len(member.log())
        member.start(peer_client_cert_file=certificate, peer_client_key_file=key)
        wait_for_log(member, start, reason)
    member.stop()
    member.start()
    cluster.wait_healthy()


def restart_all(cluster, client_schemes, peer_schemes):
    """Restarts one member after the other, each of which then listens with these schemes."""
    def urls(schemes, url):
        return ",".join(f"{scheme}://{url.split('://')[1]}" for scheme in schemes)
    for member in cluster.members:
        member.stop()
        member.start(listen_client_urls=urls(client_schemes, member.client_url),
                     listen_peer_urls=urls(peer_schemes, member.peer_url))
        cluster.wait_healthy()


def change_peer_urls(cluster, scheme):
    for line in run(cluster, "member", "list").splitlines():
        number, _, _, peer_url = line.split(", ")[:4]
        run(cluster, "member", "update", number, f"--peer-urls={scheme}://{peer_url.split('://')[1]}")


def encrypted_links(cluster):
    """Returns the values of keel_peer_has_tls on all members."""
    return [line.split()[-1] for member in cluster.members for line in member.fetch("/metrics")[1].splitlines()
            if line.startswith("keel_peer_has_tls")]


def test_a_running_cluster_changes_to_plain_text_and_back(cluster):
    run(cluster, "put", "tls/kept", "x")
    for old, new, wanted in (("https", "http", "0"), ("http", "https", "1")):
        restart_all(cluster, (old, new), (old, new))
        change_peer_urls(cluster, new)
        wait_for("all links to change", lambda: encrypted_links(cluster) == [wanted] * 6)  # pylint: disable=W0640
        for member in cluster.members:
            member.client_url = member.client_url.replace(f"{old}:", f"{new}:")
            member.peer_url = member.peer_url.replace(f"{old}:", f"{new}:")
        restart_all(cluster, (new,), (new,))
        assert run(cluster, "get", "tls/kept", "--print-value-only") == "x\n"


def test_keelctl_replaces_a_member_by_one_with_an_https_url(cluster):
    run(cluster, "put", "tls/replaced", "x")
    old, new = cluster.follower(), cluster.new_member("new")
    old.kill()
    cluster.members.remove(old)
    process = cluster.start_client(KEELCTL, "member", "replace", old.name, new.peer_url, "--name=new", "--wait=200s")
    code, output = join_as_printed(process, new)
    assert code == 0, output
    wait_for("the new member to have the key", lambda: new.has("tls/replaced", "x"))
    listed = run(cluster, "member", "list", endpoints=[new]).splitlines()
    assert {line.split(", ")[3] for line in listed} == {member.peer_url for member in cluster.members}
