"""Checks the files in deploy/: the unit with systemd-analyze, the flags with keeld, and that each alert has a test.
tests/system/docs/pages_test.py runs those tests, with the commands of deploy/README.md.

Usage: files_test.py [--server PATH/TO/keeld] [--only NAME]"""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

from tests.support.settings import ROOT
from tests.support.tls_cluster import Authority, TlsCluster

DEPLOY = ROOT / "deploy"
# `./run` unpacks tools here that it does not install.
UNPACKED = ROOT / "build" / "tools" / "usr" / "bin"


def case(function):
    """Registers a case that gets the path of keeld instead of a cluster."""
    return SUITE.case(function, make=lambda program: contextlib.nullcontext(os.path.abspath(program)))


def run(*command):
    ended = subprocess.run(command, cwd=DEPLOY, capture_output=True, text=True, timeout=60)
    return ended.returncode, ended.stdout + ended.stderr


def promtool(*arguments):
    path = f"{os.environ.get('PATH', '')}:{UNPACKED}"
    program = shutil.which("promtool", path=path)
    assert program, "promtool is installed: use ./run test, which unpacks it, or apt-get install prometheus"
    code, said = run(program, *arguments)
    assert code == 0, said


@case
def each_alert_has_a_test_with_a_good_series_and_a_summary(_keeld):
    rules = (DEPLOY / "alerts.yml").read_text().split("- alert: ")[1:]
    tests = (DEPLOY / "alerts_test.yml").read_text().split("  - name: ")[1:]
    tested = {text.split()[0]: text for text in tests}
    for rule in rules:
        name = rule.split()[0]
        text = tested.get(name, "")
        assert f"alertname: {name}" in text and "- exp_labels:" in text, f"the alert {name} has a test"
        series = set(re.findall(r"(?:instance|job)=\"([\w-]+)\"", text))
        assert series & {"good", "keel-same"}, f"the test of {name} has a series that must not fire"
        assert re.search(r"summary: >-\n +\S", rule), f"the alert {name} has a summary"
        assert re.search(r"severity: (warning|critical)", rule), f"the alert {name} has a severity"


@case
def systemd_accepts_the_unit(keeld):
    program = shutil.which("systemd-analyze")
    if program is None:
        print("  skipped: systemd-analyze is not installed")
        return
    unit = (DEPLOY / "keeld.service").read_text()
    assert "/usr/bin/keeld " in unit, "the unit starts /usr/bin/keeld"
    with tempfile.TemporaryDirectory(prefix="keeld_unit_") as directory:
        copy = pathlib.Path(directory, "keeld.service")
        copy.write_text(unit.replace("/usr/bin/keeld ", f"{keeld} "))
        code, said = run(program, "verify", "--man=no", str(copy))
    complaints = [line for line in said.splitlines() if "keeld.service" in line]
    assert code == 0 and not complaints, said


@case
def keeld_accepts_the_example_flags(keeld):
    code, said = run(keeld, "--flagfile", "keeld.flags", "--help")
    assert code == 0, said
    # Every flag in the example must be one that has an effect.
    named = re.findall(r"^--([a-z-]+)=", (DEPLOY / "keeld.flags").read_text(), re.MULTILINE)
    for name in named:
        assert re.search(rf"^  --{name}\b", said, re.MULTILINE), f"keeld --help lists --{name}"


@pytest.mark.cluster(make=TlsCluster, starts=False)
def test_three_members_serve_with_the_example_flags(cluster):
    """The test replaces only names, addresses and directories."""
    certificates = cluster.authority.directory
    Authority(certificates, "peer-ca").issue("peer")
    example = (DEPLOY / "keeld.flags").read_text()
    assert "http://" not in example, "all URLs of the example use TLS"
    example = re.sub(r"^--(name|data-dir|initial-cluster|[a-z-]+-urls)=.*", "", example, flags=re.MULTILINE)
    (certificates / "keeld.flags").write_text(example.replace("/etc/keel", str(certificates)))
    cluster.extra = [f"--flagfile={certificates}/keeld.flags"]
    cluster.start()
    assert cluster.leader().fetch("/metrics", 30)[0] == 200, "a client with a certificate gets the metrics"


@case
def only_the_peer_ca_of_keelctl_cert_signs_for_the_peer_port(keeld):
    with tempfile.TemporaryDirectory(prefix="keel_certs_") as folder:
        code, said = run(pathlib.Path(keeld).with_name("keelctl"), "cert", f"--dir={folder}")
        assert code == 0, said
        for ca, wanted in (("ca", ["server", "client"]), ("peer-ca", ["peer"])):
            signed = [name for name in ("server", "client", "peer")
                      if run("openssl", "verify", "-CAfile", f"{folder}/{ca}.pem", f"{folder}/{name}.pem")[0] == 0]
            assert signed == wanted, f"the certificates that {ca}.pem has signed"


@case
def keelctl_cert_replaces_the_certificates_of_members_only_with_hosts(keeld):
    with tempfile.TemporaryDirectory(prefix="keel_certs_") as name:
        folder = pathlib.Path(name)

        def cert(*flags, code=0):
            ended, said = run(pathlib.Path(keeld).with_name("keelctl"), "cert", f"--dir={folder}", *flags)
            assert ended == code, said
            return said, {path.read_text() for pattern in ("server.*", "peer.*") for path in folder.glob(pattern)}
        first = cert("--hosts=10.0.0.1", "--client=root")[1]
        assert cert("--client=billing")[1] == first, "the files of the members"
        assert run("openssl", "verify", "-CAfile", folder / "ca.pem", folder / "billing.pem")[0] == 0
        assert cert("--hosts=10.0.0.1")[1] & first == set(), "files that were not renewed"
        for file in ("ca.key", "ca.pem"):
            (folder / file).unlink()
            said = cert("--client=late", code=1)[0]
            assert f"{file}: No such file" in said, said


@case
def systemd_gives_up_only_after_wrong_flags(keeld):
    unit = dict(re.findall(r"^(\w+)=(.*)", (DEPLOY / "keeld.service").read_text(), re.MULTILINE))
    assert (unit["Restart"], unit["StartLimitIntervalSec"]) == ("on-failure", "0")
    assert unit["RestartPreventExitStatus"] == str(run(keeld, "--no-such-flag")[0])


@case
def prometheus_accepts_the_example_configuration(_keeld):
    example = re.search(r"```yaml\n(.*?)```", (DEPLOY / "README.md").read_text(), re.DOTALL)[1]
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        print(example, file=file, flush=True)
        promtool("check", "config", "--syntax-only", file.name)
