"""Brings a cluster through six disasters under load, on hosts with systemd, each with one `keelctl restore` and the joins."""

import contextlib
import json
import sys

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.hosts import nft
from tests.support.load import Load
from tests.system.deploy.hosts_test import ARCHIVE, booted_hosts, root_credentials, run_with_own_network


def load_on(*hosts):
    return Load(hosts, writers=2, readers=1, prefix=f"{hosts[0].run('date +%s%N').strip()}/", timeout_s=5, pause_s=0.02,
                credentials=root_credentials(hosts[0]))


def demand_nothing_lost(load, host):
    load.credentials = root_credentials(host)  # Those of the old members have ended with their cluster.
    load.demand_nothing_lost([host])


def let_join(first, *others):
    for host in others:
        token = json.loads(first.run("keelctl token create -w json"))["token"]
        host.run(f"echo {token} | keelctl cluster join {first.endpoint}")


def refusal(host, words):
    return host.run(f"if keelctl restore {words} 2>&1; then false; fi")


def revision_of(host):
    return json.loads(host.run("keelctl put revision probe -w json"))["header"]["revision"]


def wait_until_archived(host):
    revision = revision_of(host)
    wait_for("the archive has all writes", lambda: "brings back" in host.run(
        f"keelctl restore {ARCHIVE} --drill --dry-run --to={revision} 2>&1 | grep -v warning || true"), 120)


def destroy(*hosts):
    for host in hosts:
        host.run("systemctl kill --signal=KILL keeld; systemctl stop keeld; rm -r /var/lib/keel/data")


@contextlib.contextmanager
def cut(*matches):
    rules = "\n".join(f"{match} drop" for match in matches)
    nft("table bridge cut {\n chain frames {\n type filter hook prerouting priority 0;\n" + rules + "\n}\n}")
    yield
    nft("delete table bridge cut")


def address_of(host):
    return host.endpoint.removesuffix(":2379")


def links_of_a_hijacked_keeld(host):
    """The user `keel` points the data directory, and then the target of a forged plan, to a folder of root."""
    as_keel = "cd /var/lib/keel; setpriv --reuid=keel --regid=keel --clear-groups sh -ec"
    refusal(host, "--replace")  # The first command creates the user.
    host.run(f"mkdir /var/lib/keel/of-root; {as_keel} 'ln -s /var/lib/keel/of-root data'")
    assert "Permission denied" in host.run(f"if keelctl cluster init --address {address_of(host)} 2>&1; then false; fi")
    host.run(f"{as_keel} 'rm data; mkdir -p data/next; cd data; touch vote; printf \"1\\nvote\" >next/exchange; ln -s /var/lib/keel/of-root before-1'")
    said = refusal(host, f"--replace --address {address_of(host)}")
    assert "before-1/vote: Permission denied" in said, said
    host.run(f"{as_keel} 'ln -sf /proc/sys/net/ipv4/ip_forward data/LOCK'")  # Here the kernel checks the effective id.
    said = refusal(host, f"--replace --address {address_of(host)}")
    assert "LOCK: Permission denied" in said, said
    assert host.run("ls -A /var/lib/keel/of-root; stat -c %U /var/lib/keel/of-root").split() == ["root"]
    host.run("rm -r /var/lib/keel/data /var/lib/keel/of-root")


def follow_advice_for_files_of_root(host):
    """These are left by a copy that root has made."""
    for files, refused in (("wal", "/wal"), ("wal/*", ".wal")):
        host.run(f"chown root: /var/lib/keel/data/{files}")
        said = refusal(host, "--replace --force")
        assert f"{refused}: Permission denied" in said, said
        host.run(said.split("`")[1])


def a_stale_survivor(a, b, c):
    a.run("systemctl stop keeld")
    with load_on(b, c) as load:
        load.wait_writes(50, 120)
    wait_until_archived(b)
    revision = revision_of(b)
    destroy(b, c)
    # A member that cannot start has no process while systemd waits for its next try.
    a.run("chmod 600 /etc/keel/ca/ca.key; if systemctl start keeld; then false; fi; chmod 640 /etc/keel/ca/ca.key")
    a.run("keelctl restore --replace >said 2>&1 & until grep -qs watching said; do kill -0 $!; sleep 0.2; done; kill $!; wait $! || true")
    wait_for("an interrupted restore starts the member again", lambda: "event=started" in a.run(
        "journalctl -o cat _PID=$(systemctl show keeld --property=MainPID --value)"), 120)
    said = a.run("keelctl restore --replace 2>&1")
    assert "the newest state" in said and "watching the archive" in said and "were raised by" in said, said
    demand_nothing_lost(load, a)
    assert revision_of(a) > revision
    let_join(a, b, c)


def a_survivor_ahead_of_the_archive(a, b, c):
    wait_until_archived(a)
    with cut("tcp dport != { 2379, 2380 } ip daddr 10.0.0.254 tcp sport != { 2379, 2380 }"), load_on(a, b) as load:
        load.wait_writes(50, 120)
        destroy(c)  # Every later write is on both of the other disks.
        load.wait_writes(20, 120)
        destroy(b)
    follow_advice_for_files_of_root(a)
    said = a.run("keelctl restore --replace --force")
    assert "from the disk of this host" in said, said
    assert not a.run("find /var/lib/keel ! -user keel -o ! -group keel")
    demand_nothing_lost(load, a)
    let_join(a, b, c)


def the_wrong_side_of_a_partition(a, b, c):
    wait_until_archived(a)
    others = f"{{ {address_of(b)}, {address_of(c)} }}"
    with cut(f"ip saddr {address_of(a)} ip daddr {others}", f"ip daddr {address_of(a)} ip saddr {others}"):
        with load_on(b, c) as load:
            load.wait_writes(20, 120)
            assert "is growing" in refusal(a, "--replace")
        wait_until_archived(b)
        assert "is growing" in refusal(a, "--replace"), "an idle majority is noticed too"
    a.run("systemctl is-enabled keeld; until keelctl endpoint health --endpoints " + a.endpoint + "; do sleep 1; done")
    demand_nothing_lost(load, a)


def a_drill_and_then_all_disks_lost(a, b, c, d):
    words = f"{ARCHIVE} --address {address_of(d)} --recovery-key recovery.key"
    assert "This is a drill" in d.run(f"keelctl restore {words} --drill")
    assert d.run("cat /etc/keel/ca.pem") != a.run("cat /etc/keel/ca.pem")
    with load_on(a, b, c) as load:
        load.wait_writes(50, 120)
        assert "takes writes" in refusal(d, f"{words} --replace")
    wait_until_archived(a)
    destroy(a, b, c)
    d.run(f"keelctl restore {words} --replace --force")
    assert d.run("cat /etc/keel/ca.pem") == a.run("cat /etc/keel/ca.pem")
    demand_nothing_lost(load, d)
    let_join(d, a, b)


def a_stolen_host(thief, a, b, new):
    with load_on(a, b) as load:
        load.wait_writes(20, 120)
        thief.run("systemctl stop keeld")
        a.put("recovery.key", thief.run("cat recovery.key; rm recovery.key").encode())
        a.run(f"keelctl cluster lock-out {thief.name} --recovery-key recovery.key")
        load.wait_writes(20, 120)
    wait_until_archived(a)
    said = refusal(thief, f"{ARCHIVE} --drill --dry-run")
    assert "another key" in said, said
    destroy(a, b)
    new.put("recovery.key", a.run("cat recovery.key").encode())
    new.run(f"keelctl restore {ARCHIVE} --replace --force --recovery-key recovery.key")
    demand_nothing_lost(load, new)


def run_hosts(*arguments):
    with booted_hosts("abcd", *arguments) as hosts:
        a, b, c, d = hosts.values()
        links_of_a_hijacked_keeld(d)
        a.run("keelctl cluster init --address 10.0.0.1; mv /etc/keel/recovery.key .")
        d.put("recovery.key", a.run("cat recovery.key").encode())
        let_join(a, b, c)
        a.run(f"keelctl settings set archive {ARCHIVE} --recovery-key recovery.key; rm recovery.key")
        a.run("keelctl table create orders")
        for disaster in (a_stale_survivor, a_survivor_ahead_of_the_archive, the_wrong_side_of_a_partition):
            print(f"---- {disaster.__name__}", flush=True)
            disaster(a, b, c)
        a_drill_and_then_all_disks_lost(a, b, c, d)
        a_stolen_host(d, a, b, c)


@pytest.mark.usefixtures("root")
def test_the_best_source_is_chosen_and_loses_no_acknowledged_write(keeld, tmp_path):
    run_with_own_network(__name__, keeld, tmp_path)


if __name__ == "__main__":
    run_hosts(*sys.argv[1:])
