"""Tests a standby with a login of its own at a cluster of `cluster init`."""

import contextlib
import subprocess

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl


def environment_of(host):
    return {**ENVIRONMENT, "KEELCTL_CONFIG": str(host.folder / "keelctl.conf")}


@contextlib.contextmanager
def following(standby, *flags):
    with subprocess.Popen([program_path("keelctl"), "standby", "follow", *flags], env=environment_of(standby)) as process:
        try:
            yield process
        finally:
            process.kill()


def await_copy(source, standby, process, value):
    source.ctl("put", "k", value)

    def has_value():
        assert process.poll() is None, "the standby has ended"
        return subprocess.run([program_path("keelctl"), "get", "k"], env=environment_of(standby), capture_output=True, text=True,
                              check=False).stdout == f"k\n{value}\n"
    wait_for(f"the standby has {value}", has_value, 120)


def test_a_standby_outlasts_the_host_that_made_its_login_and_skips_numbers_when_promoted(site):
    (a,), (standby,) = site.start("a"), site.start("s")
    login = a.add_app("second-site", "--standby")
    flags = f"--from-login={site.folder}/second-site", f"--work-dir={site.folder}/work"
    for words in (("put", "k", "v"), ("user", "add", "thief:pw"), ("token", "create"), ("settings", "set", "read-only", "true"),
                  ("snapshot", "save", site.folder / "all.keel", "--plain")):
        keelctl(*words, fails="permission denied", **login)
    a.ctl("table", "create", "orders")
    assert int(a.ctl("table", "insert", "orders", "{}")) == 1
    b, c = site["b"], site["c"]
    with following(standby, *flags) as process:
        await_copy(a, standby, process, "first")
        for host in (b, c):
            host.join(a.invite())
        wait_for("the login names the new hosts", lambda: c.endpoint in (site.folder / "second-site/keel.env").read_text())
        assert "second-site: app-second-site, keel-standby" in b.ctl("cluster", "lock-out", "a", f"--recovery-key={a.folder}/recovery.key")
        a.kill()
        b.add_app("shop", "--prefix=shop/")
        await_copy(b, standby, process, "second")
    with following(standby, *flags) as process:
        await_copy(b, standby, process, "third")
    assert int(b.ctl("table", "insert", "orders", "{}")) == 2
    report = standby.ctl("standby", "promote", "--read-only")
    assert "raised by 1000000" in report and "Plain counters are not raised" in report
    standby.ctl("table", "insert", "orders", "{}", fails="read-only")
    standby.ctl("settings", "reset", "read-only")
    assert int(standby.ctl("table", "insert", "orders", "{}")) == 1_000_002


def test_the_login_can_switch_over_without_a_gap_in_the_numbers_but_not_lift_the_fence(site):
    (a,), (standby,) = site.start("a"), site.start("s")
    login = a.add_app("second-site", "--standby")
    a.ctl("table", "create", "orders")
    a.ctl("lease", "grant", "600")
    assert int(a.ctl("table", "insert", "orders", "{}")) == 1
    standby.ctl("migrate", f"--from-login={site.folder}/second-site", "--switch", f"--work-dir={site.folder}/work")
    assert int(standby.ctl("table", "insert", "orders", "{}")) == 2
    assert "found 1 leases" in standby.ctl("lease", "list")
    keelctl("switchover", "undo", "--force", fails="permission denied", **login)
