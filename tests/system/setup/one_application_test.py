"""Follows the guides on hosts, orders, config and services together, with one application on a secure cluster."""

import contextlib
import json
import shutil
import subprocess

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl

CONFIG = "config/shop/"


@contextlib.contextmanager
def running(*words, **variables):
    with subprocess.Popen([program_path("keelctl"), *map(str, words)], env={**ENVIRONMENT, **variables}, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def kept_rules(standby):
    """Returns no rules while the standby installs its first copy, because it then refuses reads."""
    done = subprocess.run([program_path("keelctl"), "history", "keep"], env={**ENVIRONMENT, **as_root(standby)},
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0 or "no complete copy yet" in done.stderr, done.stderr
    return done.stdout


def as_root(host):
    return {"KEELCTL_CONFIG": str(host.folder / "keelctl.conf")}


def check_application(host, app, limit, orders):
    """Starts an instance, which must run this limit, register, and store one more order."""
    app = {**app, "KEELCTL_ENDPOINTS": f"https://{host.endpoint}", "KEELCTL_CACERT": str(host.folder / "ca.pem")}
    file = host.folder / "limit"
    with running("render", f"{CONFIG}limit:{file}", "--prefix", CONFIG, "--instance", host.name, **app), \
            running("services", "register", "orders", f"{host.name}:80", **app):
        wait_for("it reports", lambda: f" {host.name} " in host.ctl("instances", CONFIG))
        wait_for("it is listed", lambda: f"{host.name}:80" in keelctl("services", "orders", **app))
        assert file.read_text() == limit
    keelctl("table", "insert", "shop/orders", '{"user": "ann"}', **app)
    assert keelctl("get", "shop/orders/", "--prefix", "--keys-only", **app).count("shop/orders/") == orders
    keelctl("put", CONFIG + "limit", "0", fails="permission denied", **app)


def test_orders_config_and_services_outlast_a_release_a_restore_and_a_promotion(site):
    a, b, c = site.start("abc")
    a.ctl("app", "add", "wide", "--prefix=shop/", "--config=shop/config/", fails="shares keys with --prefix")
    app = a.add_app("checkout", "--prefix=shop/", f"--config={CONFIG}", "--service=orders")
    keelctl("table", "create", "shop/orders", **app)
    file = site.folder / "shop.yaml"
    file.write_text("limit: 1\n")
    a.ctl("put", CONFIG + "unused", "x")
    with running("apply", "-f", file, "--prefix", CONFIG, "--prune", "--yes", "--keep-history=365d", **as_root(a)) as apply:
        assert "deletes the keys that the files lack: 1" in apply.stderr.read()
    a.ctl("settings", "set", "max-key-bytes", "2000")
    check_application(a, app, "1", orders=1)

    for words in (["apply", "--prune"], ["rollout", "start", "--percent=10"]):
        a.ctl(*words, "-f", file, "--prefix=shop/", fails="has rows of the table shop/orders")
    a.ctl("put", "shop/greeting", "hello")
    with running("render", f"shop/greeting:{site.folder}/greeting", "--prefix=shop/", **as_root(a)) as instance:
        assert any("has rows of the table shop/orders" in line for line in instance.stderr)

    file.write_text("limit: 2\n")
    a.ctl("rollout", "start", "-f", file, "--prefix", CONFIG, "--percent=100")
    check_application(b, app, "2", orders=2)
    a.ctl("rollout", "promote", "--prefix", CONFIG, "--force")

    file.write_text("limit: 666\n")
    a.ctl("rollout", "start", "-f", file, "--prefix", CONFIG, "--percent=100")
    a.ctl("snapshot", "save", site.folder / "backup.keel", f"--endpoints={a.endpoint}")
    a.ctl("rollout", "abort", "--prefix", CONFIG)
    key = shutil.move(a.folder / "recovery.key", site.folder)
    for host in (a, b, c):
        host.kill()
    restored, standby = site["restored"], site["standby"]
    restored.restore(site.folder / "backup.keel", "--replace", "--read-only", f"--recovery-key={key}")
    restored.ctl("settings", "reset", "read-only")
    assert restored.ctl("get", "--prefix", "__keel/candidates/") == restored.ctl("get", "--prefix", "__keel/releases/") == ""
    check_application(restored, app, "2", orders=3)

    standby.init()
    standby.ctl("settings", "set", "max-txn-ops", "77")
    standby.ctl("history", "keep", "stale/", "--for=1d")
    restored.ctl("settings", "set", "archive-retention", "1h")
    restored.add_app("second-site", "--standby")
    with running("standby", "follow", f"--from-login={site.folder}/second-site", f"--work-dir={site.folder}/work", **as_root(standby)):
        wait_for("the standby has the rule", lambda: CONFIG in kept_rules(standby))
        restored.ctl("history", "keep", "later/", "--for=1d")
        wait_for("it follows the rules", lambda: "later/" in kept_rules(standby))
        restored.kill()
        standby.ctl("standby", "promote")
    settings = {each["name"]: each["value"] for each in json.loads(standby.ctl("settings", "list", "-w=json"))}
    assert settings["max-key-bytes"] == "2000" and settings["max-txn-ops"] == "128" and settings["archive-retention"] != "1h"
    assert "stale/" not in standby.ctl("history", "keep")
    check_application(standby, app, "2", orders=4)
