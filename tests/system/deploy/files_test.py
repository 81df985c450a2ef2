"""Checks the files in deploy/: the units with systemd-analyze, the flags with keeld, and that each alert has a test.
tests/system/docs/pages_test.py runs those tests, with the commands of deploy/README.md."""

import re
import subprocess

import pytest

from tests.support.settings import ROOT, program_path
from tests.support.tls_cluster import Authority, TlsCluster

DEPLOY = ROOT / "deploy"


def run(*command):
    ended = subprocess.run(command, cwd=DEPLOY, capture_output=True, text=True, timeout=60)
    return ended.returncode, ended.stdout + ended.stderr


@pytest.mark.parametrize("file", ["alerts", "feed_alerts"])
def test_each_alert_has_a_test_with_a_good_series_and_a_summary(file):
    rules = (DEPLOY / f"{file}.yml").read_text().split("- alert: ")[1:]
    tests = (DEPLOY / f"{file}_test.yml").read_text().split("  - name: ")[1:]
    tested = {text.split()[0]: text for text in tests}
    for rule in rules:
        name = rule.split()[0]
        text = tested.get(name, "")
        assert f"alertname: {name}" in text and "- exp_labels:" in text, f"the alert {name} has a test"
        series = set(re.findall(r"(?:instance|job)=\"([\w-]+)\"", text))
        assert series & {"good", "keel-same"}, f"the test of {name} has a series that must not fire"
        assert re.search(r"summary: >-\n +\S", rule), f"the alert {name} has a summary"
        assert re.search(r"severity: (warning|critical)", rule), f"the alert {name} has a severity"


def test_systemd_accepts_the_unit(keeld, tmp_path):
    unit = (DEPLOY / "keeld.service").read_text()
    assert "/usr/bin/keeld " in unit, "the unit starts /usr/bin/keeld"
    copy = tmp_path / "keeld.service"
    copy.write_text(unit.replace("/usr/bin/keeld ", f"{keeld} "))
    code, said = run(program_path("systemd-analyze"), "verify", "--man=no", str(copy))
    complaints = [line for line in said.splitlines() if "keeld.service" in line]
    assert code == 0 and not complaints, said


def test_systemd_accepts_the_units_of_the_feed(tmp_path):
    units = list(DEPLOY.glob("keel-*@.*"))
    assert len(units) == 3
    for unit in units:
        (tmp_path / unit.name).write_text(unit.read_text().replace("/usr/bin/keelctl ", f"{program_path('keelctl')} "))
    code, said = run(program_path("systemd-analyze"), "verify", "--man=no", *(tmp_path / unit.name.replace("@", "@shop") for unit in units))
    assert code == 0 and "keel-" not in said, said


def test_only_keelctl_needs_libpq(keeld):
    assert ["libpq" in run("ldd", program)[1] for program in (keeld, program_path("keelctl"))] == [False, True]


def test_keeld_accepts_the_example_flags(keeld):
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


def test_only_the_peer_ca_of_keelctl_cert_signs_for_the_peer_port(tmp_path):
    code, said = run(program_path("keelctl"), "cert", f"--dir={tmp_path}")
    assert code == 0, said
    for ca, wanted in (("ca", ["server", "client"]), ("peer-ca", ["peer"])):
        signed = [name for name in ("server", "client", "peer")
                  if run("openssl", "verify", "-CAfile", f"{tmp_path}/{ca}.pem", f"{tmp_path}/{name}.pem")[0] == 0]
        assert signed == wanted, f"the certificates that {ca}.pem has signed"


def test_keelctl_cert_replaces_the_certificates_of_members_only_with_hosts(tmp_path):
    def cert(*flags, code=0):
        ended, said = run(program_path("keelctl"), "cert", f"--dir={tmp_path}", *flags)
        assert ended == code, said
        return said, {path.read_text() for pattern in ("server.*", "peer.*") for path in tmp_path.glob(pattern)}
    first = cert("--hosts=10.0.0.1", "--client=root")[1]
    assert cert("--client=billing")[1] == first, "the files of the members"
    assert run("openssl", "verify", "-CAfile", tmp_path / "ca.pem", tmp_path / "billing.pem")[0] == 0
    assert cert("--hosts=10.0.0.1")[1] & first == set(), "files that were not renewed"
    for file in ("ca.key", "ca.pem"):
        (tmp_path / file).unlink()
        said = cert("--client=late", code=1)[0]
        assert f"{file}: No such file" in said, said


def test_systemd_gives_up_only_after_wrong_flags_or_a_removal(keeld):
    unit = dict(re.findall(r"^(\w+)=(.*)", (DEPLOY / "keeld.service").read_text(), re.MULTILINE))
    assert (unit["Restart"], unit["StartLimitIntervalSec"]) == ("on-failure", "0")
    assert (unit["Type"], unit["TimeoutStartSec"]) == ("notify", "infinity")
    assert unit["RestartPreventExitStatus"].split() == ["0", str(run(keeld, "--no-such-flag")[0])]


def test_prometheus_accepts_the_example_configurations(tmp_path):
    of_members, of_feed = re.findall(r"```yaml\n(.*?)```", (DEPLOY / "README.md").read_text(), re.DOTALL)
    for example in (of_members, of_feed):
        (tmp_path / "prometheus.yml").write_text(example)
        code, said = run(program_path("promtool"), "check", "config", "--syntax-only", tmp_path / "prometheus.yml")
        assert code == 0, said
