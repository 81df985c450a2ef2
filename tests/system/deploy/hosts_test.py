"""Runs the commands of docs/guides/hosts.md on five hosts with systemd, and checks that no acknowledged write is lost."""

import contextlib
import json
import pathlib
import re
import subprocess
import sys

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.load import Load
from tests.support.network import command, own_network
from tests.support.pages import shell_blocks
from tests.support.settings import program_path
from tests.system.deploy.booted_host import BootedHost
from tests.system.s3.s3_servers import REGION, USER, Moto, fetch_moto

PAGE = "docs/guides/hosts.md"
BLOCK = re.compile(r"# on ([a-e ]+): ([^\n]+)\n(.*)", re.DOTALL)
HUB = "10.0.0.254"
ARCHIVE = "s3://backups/keel"


class Page:
    def __init__(self, hosts):
        self.hosts = hosts
        self.blocks = [BLOCK.fullmatch(block.script).groups() for block in shell_blocks(PAGE, __file__)]
        self.token = ""

    def run_step(self, title):
        """Runs the next block on each of its hosts."""
        names, found, text = self.blocks.pop(0)
        assert found == title
        for name in names.split():
            output = self.hosts[name].run(text, TOKEN=self.token)
            print(f"---- on {name}: {title}\n{output}", flush=True)
            if printed := re.search(r"echo (\S+) \| keelctl cluster join", output):
                self.token = printed[1]


def break_the_next_start(host):
    """A file that only root can read must show before a restart, and must fail that restart."""
    host.run("chmod 600 /etc/keel/ca/ca.key")
    wait_for("doctor names the file", lambda: "could not start again" in host.run("keelctl doctor || true"), 120)
    host.run("if systemctl restart keeld; then false; fi")
    host.run("chmod 640 /etc/keel/ca/ca.key; keelctl cluster init")


def change_addresses(hosts, change):
    for host in hosts:
        old = host.endpoint.removesuffix(":2379")
        new = f"10.0.0.{int(old.split('.')[-1]) + change}"
        command("ip", "-n", host.name, "address", "delete", f"{old}/24", "dev", "eth0")
        command("ip", "-n", host.name, "address", "add", f"{new}/24", "dev", "eth0")
        host.endpoint = f"{new}:2379"


def move_and_return(page, hosts, load):
    change_addresses(hosts, 10)
    page.run_step("move")
    wait_for("the cluster serves", lambda: "OK" in hosts[0].run("keelctl put moved yes || true"), 120)
    change_addresses(hosts, -10)
    for host in hosts:
        host.run("keelctl cluster move a=10.0.0.1 c=10.0.0.3 d=10.0.0.4")
    load.wait_writes(20, 120)


def lock_out_a_thief(page, stolen, load):
    page.run_step("invite e")
    page.run_step("join as a replica")
    stolen.run("keelctl get anything")
    page.run_step("lock out e")
    assert "belongs to no member" in stolen.run("keelctl get anything --endpoints 10.0.0.1:2379 2>&1 || true")
    load.wait_writes(20)
    stolen.run("systemctl stop keeld; rm -r /var/lib/keel/data /etc/keel/keeld.flags /etc/keel/ca")


def lose_the_majority(page, survivor, lost):
    survivor.run("keelctl get anything --endpoints 10.0.0.1:2379")
    for host in lost:
        host.run("systemctl stop keeld")
    page.run_step("recover")
    for host in lost:
        host.run("systemctl start --no-block keeld")
    wait_for("the old cluster is fenced", lambda: "is fenced" in lost[0].run(f"keelctl get k --endpoints {lost[0].endpoint} 2>&1 || true"), 120)


def root_credentials(host):
    return grpc.ssl_channel_credentials(*(host.run(f"cat /etc/keel/{name}.pem").encode() for name in ("ca", "root", "root")))


def follow_page(hosts):
    a, b, c, d, e = hosts.values()
    page = Page(hosts)
    for title in ("start the cluster", "join", "use the cluster", "be the application", "make a token"):
        page.run_step(title)
    e.put("recovery.key", a.run("cat recovery.key").encode())
    with Load([a, c], writers=2, readers=1, pause_s=0.02, credentials=root_credentials(a)) as load:
        load.wait_writes(20)
        b.lose()
        page.run_step("replace b")
        load.wait_writes(20)
        page.run_step("upgrade")
        load.wait_writes(20)
        move_and_return(page, [a, c, d], load)
        lock_out_a_thief(page, e, load)
    break_the_next_start(d)
    load.demand_nothing_lost([a, c, d])
    lose_the_majority(page, a, [c, d])
    load.credentials = root_credentials(a)  # Those of the old members have ended with their cluster.
    load.demand_nothing_lost([a])
    revision = json.loads(a.run("keelctl put last archived -w json"))["header"]["revision"]
    wait_for("the archive has all writes", lambda: json.loads(a.run(
        "set -a; . /etc/keel/keeld.env; keelctl archive status s3://backups/keel -w json || true") or "{}").get("lastRevision", 0) >= revision, 120)
    for host in (a, c, d):
        host.run("systemctl is-enabled keeld; systemctl kill --signal=KILL keeld; rm -r /var/lib/keel/data")
    page.run_step("restore")
    page.run_step("join the new cluster")
    load.credentials = root_credentials(e)
    load.demand_nothing_lost([e, a])
    assert "s3://backups/keel" in e.run("keelctl settings list")
    assert a.run("set -a; . checkout/keel.env; keelctl get shop/greeting") == "shop/greeting\nhello\n"
    page.run_step("try it")
    assert not page.blocks


class SharedMoto(Moto):
    def command(self):
        return [*super().command(), "--host=0.0.0.0"]  # in the test's own network


@contextlib.contextmanager
def booted_hosts(names, keeld, keelctl, folder):
    with contextlib.ExitStack() as stack:
        s3 = stack.enter_context(SharedMoto())
        variables = {"AWS_ENDPOINT_URL": f"http://{HUB}:{s3.port}", "AWS_REGION": REGION, "AWS_S3_ADDRESSING_STYLE": "path",
                     "AWS_ACCESS_KEY_ID": USER.access_key, "AWS_SECRET_ACCESS_KEY": USER.secret_key,
                     "KEEL_ELECTION_TIMEOUT": 3000, "KEEL_ELECTION_TIMEOUT_MIN": 3000}
        hosts = {name: stack.enter_context(BootedHost(name, f"10.0.0.{number}", folder)) for number, name in enumerate(names, 1)}
        for host in hosts.values():
            host.put("/etc/keel/keeld.env", "".join(f"{name}={value}\n" for name, value in variables.items()).encode())
            for name, path in (("keeld", keeld), ("keelctl", keelctl)):
                host.put(f"/usr/local/bin/{name}", pathlib.Path(path).read_bytes(), "755")
        yield hosts


def run_hosts(*arguments):
    with booted_hosts("abcde", *arguments) as hosts:
        follow_page(hosts)


def run_with_own_network(module, keeld, folder):
    """The threads of gRPC cannot change their network, so a new process does the work. The hosts end with it."""
    fetch_moto()
    with own_network():
        command("ip", "address", "add", f"{HUB}/24", "dev", "hub")
        subprocess.run(["setpriv", "--pdeathsig=KILL", "unshare", "--pid", "--kill-child", "--mount-proc",
                        sys.executable, "-B", "-m", module, keeld, program_path("keelctl"), folder], check=True)


@pytest.mark.usefixtures("root")
def test_the_guide_loses_no_acknowledged_write(keeld, tmp_path):
    run_with_own_network(__name__, keeld, tmp_path)


if __name__ == "__main__":
    run_hosts(*sys.argv[1:])
