"""Runs the feed and the retirement under real systemd, with the commands of deploy/README.md."""

import pathlib
import re
import sys

import pytest

from tests.support import pages
from tests.support.adaptive_timeout import wait_for
from tests.support.pages import shell_blocks
from tests.support.postgres import Postgres
from tests.support.settings import ROOT
from tests.system.deploy.booted_host import BootedHost
from tests.system.deploy.hosts_test import HUB, run_with_own_network

PASSWORD = "only-for-root"
EXPOSURE_MAX = 2.0
FEED = "keel-feed@shop"


def start_cluster(host, keeld, keelctl):
    host.put("/usr/bin/keeld", pathlib.Path(keeld).read_bytes(), "755")
    host.put("build/bin/keelctl", pathlib.Path(keelctl).read_bytes(), "755")
    for path in (*ROOT.glob("deploy/keel-*"), *ROOT.glob("deploy/*.env")):
        host.put(f"deploy/{path.name}", path.read_bytes())
    install, *_ = shell_blocks("deploy/README.md", __file__)
    host.run(install.script)
    host.run("""keelctl cluster init --address 10.0.0.1
                keelctl table create users
                keelctl table create orders
                keelctl table insert orders '{"created": "2020-01-01"}'""")


def wait_for_ids(postgres, table, ids):
    wait_for(f"{table} has the ids {ids}", lambda: postgres.value(f"SELECT to_regclass('keel.{table}')")
             and postgres.value(f"SELECT string_agg(id, ',' ORDER BY id) FROM keel.{table}") == ids, 120)


def check_sandbox(host):
    pid = host.run(f"systemctl show --value --property=MainPID {FEED}").strip()
    status = host.run(f"cat /proc/{pid}/status")
    assert "Uid:\t0" not in status and "CapBnd:\t0000000000000000" in status and "NoNewPrivs:\t1" in status
    assert PASSWORD not in host.run(f"cat /proc/{pid}/cmdline; systemctl show {FEED}; journalctl")
    assert host.run("stat --format='%U %a' /etc/keel-feed/shop/*.env") == "root 600\n" * 2
    for unit in (FEED, "keel-retire@orders"):
        assert float(re.search(r"\.service: ([\d.]+)", host.run(f"systemd-analyze security {unit}"))[1]) <= EXPOSURE_MAX


def check_metrics(host):
    """The alerts must name only metrics that the feed serves."""
    page = host.run("curl --silent --fail --retry 30 --retry-connrefused http://127.0.0.1:2390/metrics")
    named = set(re.findall(r"keel_feed_\w+", (ROOT / "deploy/feed_alerts.yml").read_text()))
    assert named and named <= set(re.findall(r"^\w+", page, re.MULTILINE))


def switch_to_a_certificate(host):
    """Root's certificate takes the place of the password."""
    [drop_in] = [block.text for block in pages.read("deploy/README.md") if block.language == "ini"]
    host.put(f"/etc/systemd/system/{FEED}.service.d/override.conf", drop_in.encode(), "644")
    host.run(f"""cd /etc/keel-feed/shop
                 install -m 0600 /etc/keel/root.pem feed.key
                 openssl x509 -in feed.key | install -m 0644 /dev/stdin feed.pem
                 sed -i '/KEELCTL_USER/d; /KEELCTL_PASSWORD/d' keel.env
                 systemctl daemon-reload
                 systemctl restart {FEED}""")


def run_services(keeld, keelctl, folder):
    with Postgres(listen_addresses=f"127.0.0.1,{HUB}") as postgres, BootedHost("a", "10.0.0.1", folder) as host:
        postgres.add_owner("feed", PASSWORD, "reports")
        start_cluster(host, keeld, keelctl)
        _, feed, retire = shell_blocks("deploy/README.md", __file__)
        editor = f"""editor() {{ sed -i 's/db.example/{HUB}:{postgres.port}/; s/^PGPASSWORD=/&{PASSWORD}/' "$1"; }}\n"""
        host.run(editor + feed.script)
        wait_for_ids(postgres, "orders", "1")
        check_metrics(host)
        host.run(editor + retire.script)
        check_sandbox(host)
        assert "keel-retire@orders.service" in host.run("systemctl list-timers")
        host.run(f"systemctl kill --signal=KILL {FEED}; keelctl table insert orders {{}}; systemctl start keel-retire@orders")
        wait_for_ids(postgres, "orders_retired", "1")
        wait_for_ids(postgres, "orders", "2")
        switch_to_a_certificate(host)
        host.run("keelctl table delete orders 2")
        wait_for_ids(postgres, "orders", "")
        assert host.run(f"systemctl stop {FEED}; systemctl show --value --property=Result {FEED}") == "success\n"


@pytest.mark.slow
@pytest.mark.usefixtures("root")
def test_the_units_feed_and_retire_without_privileges(keeld, tmp_path):
    run_with_own_network(__name__, keeld, tmp_path)


if __name__ == "__main__":
    run_services(*sys.argv[1:])
