"""Scans the client and peer ports with sslyze for weak protocols, weak ciphers and known attacks."""

import json
import subprocess

import pytest

from tests.support.tls_cluster import TlsCluster
from tests.system.conformance import newest
from tests.system.conformance.calls import SECURE_SUITES

pytestmark = pytest.mark.cluster(make=TlsCluster)
SCANS = ("--sslv2", "--sslv3", "--tlsv1", "--tlsv1_1", "--tlsv1_2", "--tlsv1_3", "--supported_groups", "--compression",
         "--heartbleed", "--openssl_ccs", "--robot", "--reneg", "--early_data", "--ems")
# Each row has a scan, a field of its result and the expected value.
EXPECTED = (
    *((f"{version}_cipher_suites", "accepted_cipher_suites", []) for version in ("ssl_2_0", "ssl_3_0", "tls_1_0", "tls_1_1")),
    ("tls_compression", "supports_compression", False),
    ("heartbleed", "is_vulnerable_to_heartbleed", False),
    ("openssl_ccs_injection", "is_vulnerable_to_ccs_injection", False),
    ("robot", "robot_result", "NOT_VULNERABLE_RSA_NOT_SUPPORTED"),
    ("session_renegotiation", "is_vulnerable_to_client_renegotiation_dos", False),
    ("supported_groups", "supported_finite_field_dh_groups", []),
    ("tls_extended_master_secret", "supports_ems_extension", True),
)


@pytest.fixture(scope="module")
def sslyze(build_dir, tested):
    python, found = newest.python_clients(build_dir, "sslyze", ["sslyze"])
    tested.append(f"sslyze {found['sslyze']}")
    return python.with_name("sslyze")


def check_port(sslyze, cluster, url, expected):
    path = cluster.authority.path
    output = subprocess.check_output([sslyze, "--json_out=-", f"--cert={path('client.pem')}", f"--key={path('client.key')}",
                                      *SCANS, url.removeprefix("https://")])
    server = json.loads(output)["server_scan_results"][0]
    assert server["connectivity_error_trace"] is None

    def result_of(name):
        scan = server["scan_result"][name]
        assert scan["status"] == "COMPLETED", f"{name}: {scan['error_trace']}"
        return scan["result"]

    for name, field, value in expected:
        assert result_of(name)[field] == value, name
    assert {each["cipher_suite"]["openssl_name"] for version in ("tls_1_2", "tls_1_3")
            for each in result_of(f"{version}_cipher_suites")["accepted_cipher_suites"]} == SECURE_SUITES
    assert set(result_of("supported_groups")["supported_elliptic_curve_groups"]) == {"x25519", "secp256r1", "secp384r1", "secp521r1"}
    cluster.wait_healthy()


@pytest.mark.cluster(nodes=1)
def test_the_client_port_has_no_known_weakness(sslyze, cluster):
    # The scan for early data needs HTTP, which the peer port does not speak.
    check_port(sslyze, cluster, cluster.members[0].client_url, (*EXPECTED, ("tls_1_3_early_data", "supports_early_data", False)))


@pytest.mark.cluster(nodes=1)
def test_the_peer_port_has_no_known_weakness(sslyze, cluster):
    check_port(sslyze, cluster, cluster.members[0].peer_url, EXPECTED)
