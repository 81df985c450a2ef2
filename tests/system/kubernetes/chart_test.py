"""Tests the Helm chart on a real node. The tests share the node, and each has its own namespace."""

import datetime
import json
import re
import secrets

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.pages import shell_blocks
from tests.support.settings import program_path
from tests.support.verdicts import check_healthy
from tests.system.kubernetes import programs
from tests.system.kubernetes.images import IMAGE, VERSION
from tests.system.kubernetes.node import WAIT_S, Node, restart_count
from tests.system.kubernetes.release import CHART, Release
from tests.system.s3.s3_servers import BUCKET, REGION, USER, Moto

pytestmark = pytest.mark.xdist_group("kubernetes")
AFFINITY = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0]"
EVERY_OPTION = ("backup.claim=backups,backup.keySecret=key,storage.className=fast,priorityClassName=high,tls.create=false,"
                "extraArgs={--log-format=json},nodeSelector.disk=ssd,tolerations[0].operator=Exists,podAnnotations.a=b,"
                "archive.address=s3://b/k,archive.keySecret=key,restore.from=s3://b/k,restore.time=2026-11-21T12:00:00Z,"
                "s3.endpoint=https://s3.example,s3.region=r,s3.addressingStyle=path,s3.credentialsSecret=s3,s3.caSecret=ca,"
                "networkPolicy.clients[0].podSelector.matchLabels.a=b,networkPolicy.metrics[0].ipBlock.cidr=10.0.0.0/8,"
                "serviceAccount.create=true,serviceAccount.annotations.a=b,extraEnv[0].name=A,extraEnv[0].value=b,"
                "feed.tables={orders,users},feed.to=postgresql://feed@db/reports,feed.passwordSecret=pg,feed.caSecret=ca,"
                "feed.acceptCluster=12e4,feed.podAnnotations.a=b,feed.extraEnv[0].name=A,feed.extraEnv[0].value=b,"
                f"image.pullSecrets[0].name=registry,{AFFINITY}.topologyKey=zone,{AFFINITY}.labelSelector.matchLabels.a=b")
CLAIM = {"metadata": {"name": "backups"},
         "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}


class MotoForPods(Moto):
    """Listens on all addresses of the node's network, because pods cannot reach its loopback."""

    def command(self):
        return [word.replace("--host=127.0.0.1", "--host=0.0.0.0") for word in super().command()]


@pytest.fixture(scope="module")
def node():
    with Node(1) as started:
        started.init()
        started.start_addons()
        yield started


@pytest.fixture
def release(node):
    with Release(node) as prepared:
        yield prepared


def pods(count):
    return [f"keel-{ordinal}" for ordinal in range(count)]


def fails_with(text, function, *arguments):
    with pytest.raises(AssertionError, match=re.escape(text)):
        function(*arguments)


def test_the_api_server_accepts_every_manifest(release):
    release.helm("lint", "--strict", CHART)
    assert f"\nappVersion: {VERSION}\n" in release.helm("show", "chart", CHART)
    for settings in ("replicas=3", EVERY_OPTION, "replicas=1,backup.claim=backups,backup.keySecret=key,backup.restore=a"):
        manifests = release.helm("template", "keel", CHART, f"--set={settings}")
        accepted = release.kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename=-",
                                   stdin=manifests)
        assert accepted.count("(server dry run)") == manifests.count("\nkind: "), accepted
        assert "networkpolicy.networking.k8s.io/keel" in accepted
        assert ("ports: [{port: 2381}]" in manifests) == (settings == EVERY_OPTION), "the metrics port is open only on request"
        assert ("deployment.apps/keel-feed" in accepted) == (settings == EVERY_OPTION), "the feed runs only on request"
    release.kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors",
                    f"--filename={CHART.parent / 'kubeadm' / 'etcd.yaml'}")
    fails_with("invalid replicas 0", release.helm, "template", CHART, "--set=replicas=0")
    fails_with("needs replicas=1", release.helm, "template", CHART, "--set=backup.restore=a")
    fails_with("want s3://", release.helm, "template", CHART, "--set=archive.address=/archive")
    fails_with("needs restore.from", release.helm, "template", CHART, "--set=restore.time=2026-11-21T12:00:00Z")


def test_helm_scales_the_cluster_under_writes(release):
    release.install("replicas=3")
    check_healthy(release.kubectl("exec", "keel-0", "--", "keelctl", "status"))
    first = release.members()
    uids = [release.pod(name)["metadata"]["uid"] for name in pods(3)]
    with release.under_load("3 to 5", pods(5)):
        release.upgrade("replicas=5")
    five = release.members()
    for name in ("keel-3", "keel-4"):
        assert re.search(f'event=members .* learn [^"]*{five[name]}', release.log("keel-0")), f"{name} joins as a learner"
    release.keelctl("move-leader", five["keel-4"])
    with release.under_load("5 to 3, with the leader", pods(3)):
        release.upgrade("replicas=3")
    assert release.members() == first
    with release.under_load("rollback to 5, on the old volumes", pods(5)):
        release.helm("rollback", "keel")
        release.wait_ready()
    assert release.members()["keel-4"] != five["keel-4"], "a removed member comes back with a new id"
    assert all(pod["metadata"]["uid"] in uids and restart_count(pod) == 0 for pod in map(release.pod, pods(3))), (
        "scaling restarts none of the first pods")
    with release.under_load("5 to 1", pods(1)):
        release.upgrade("replicas=1")


def test_restarts_keep_the_members(release):
    release.install("replicas=3")
    members = release.members()
    with release.under_load("rolling restart", pods(3)), release.replacing(*pods(3)):
        release.kubectl("rollout", "restart", "statefulset/keel")
    with release.under_load("new flags", pods(3)), release.replacing(*pods(3)):
        release.upgrade("extraArgs={--max-txn-ops=256}")
    with release.under_load("all pods at once", pods(3)), release.replacing(*pods(3)):
        release.kubectl("delete", "pod", *pods(3))
    assert release.members() == members


def test_a_pod_that_lost_its_volume_replaces_its_member(release):
    release.install("replicas=3")
    before = release.members()
    with release.under_load("lost volume", pods(3)), release.replacing("keel-0"):
        release.kubectl("delete", "pvc", "data-keel-0", "--wait=false")
        release.kubectl("delete", "pod", "keel-0")
    after = release.members()
    assert [name for name in pods(3) if after[name] != before[name]] == ["keel-0"]
    # The empty pod finds no cluster at first, and must neither start one nor stay out.
    with release.under_load("lost volume while all pods are down", pods(3)), release.replacing(*pods(3)):
        release.kubectl("scale", "statefulset/keel", "--replicas=0")
        release.kubectl("delete", "pvc", "data-keel-0")
        release.wait_ready()
        release.kubectl("scale", "statefulset/keel", "--replicas=1")
        release.wait_log("keel-0", "event=bootstrap_begins")
        release.kubectl("scale", "statefulset/keel", "--replicas=3")
    assert [name for name, member in sorted(release.members().items()) if after[name] != member] == ["keel-0"]


def test_a_majority_of_empty_pods_starts_no_second_cluster(release):
    _, _, ask, recover, *_ = shell_blocks("docs/guides/kubernetes.md", __file__)
    release.install("replicas=3")
    release.keelctl("put", "greeting", "hello")
    release.kubectl("scale", "statefulset/keel", "--replicas=1")
    release.kubectl("delete", "pvc", "data-keel-1", "data-keel-2")
    release.kubectl("scale", "statefulset/keel", "--replicas=3")
    for name in ("keel-1", "keel-2"):
        release.wait_log(name, "already running")
    lost = re.search(r"The best source is keel-0, of the cluster (\w+)", release.run_block(ask, POD="keel-0"))[1]
    with release.replacing(*pods(3)):
        release.run_block(recover, POD="keel-0", ID=lost)
    assert sorted(release.members()) == pods(3)
    assert release.keelctl("get", "greeting", "--print-value-only") == "hello\n"


def test_only_helm_changes_the_members(release):
    release.install("replicas=3")
    release.kubectl("scale", "statefulset/keel", "--replicas=4")
    release.wait_log("keel-3", "scale with helm")
    release.kubectl("scale", "statefulset/keel", "--replicas=3")
    release.wait_ready()
    release.keelctl("member", "remove", release.members()["keel-2"])
    release.wait_log("keel-2", "delete the pod")
    wait_for("the service drops keel-2", lambda: release.count_backends() == 2, WAIT_S)
    assert sorted(release.members()) == pods(2)
    with release.replacing("keel-2"):
        release.kubectl("delete", "pod", "keel-2")
    assert sorted(release.members()) == pods(3)
    release.upgrade("replicas=4", "--force-conflicts")  # kubectl scale has become the owner of the field
    assert sorted(release.members()) == pods(4)
    release.upgrade("replicas=3")
    release.kubectl("scale", "statefulset/keel", "--replicas=4")
    release.wait_log("keel-3", "scale with helm")
    assert sorted(release.members()) == pods(3)


def test_the_disruption_budget_allows_one_eviction(release):
    def evict(name, query=""):
        return release.node.request("POST", f"{release.prefix}/pods/{name}/eviction{query}",
                                    {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})[0]
    release.install("replicas=3")
    wait_for("a pod may be evicted", lambda: evict("keel-0", "?dryRun=All") == 201, WAIT_S, pause_s=0.3)
    release.keelctl("member", "remove", release.members()["keel-2"])
    wait_for("no pod may be evicted while one is not ready", lambda: evict("keel-0", "?dryRun=All") == 429, WAIT_S, pause_s=0.3)


def test_an_upgrade_renews_certificates_and_works_with_auth(release):
    release.install("replicas=1")
    old_credentials = release.credentials()
    for command in ("user add root --no-password", "user grant-role root root", "user add client --no-password",
                    "role add all", "role grant-permission all readwrite 1 --prefix", "user grant-role client all",
                    "auth enable"):
        release.keelctl(*command.split())
    with release.under_load("1 to 3 with auth", pods(3)):
        release.upgrade("replicas=3")
    # The kubelet updates the secrets of a pod about once a minute, and whenever the pod changes.
    release.kubectl("annotate", "pod", "keel-0", "changed=yes")
    release.wait_log("keel-0", "event=tls_files_reloaded")
    with release.reaching() as service, Client(service, credentials=old_credentials) as client:
        client.put("1", "the CA is the same")


def test_a_backup_restores_a_new_release(release):
    release.node.call("POST", f"{release.prefix}/persistentvolumeclaims", CLAIM)
    release.kubectl("create", "secret", "generic", "key", f"--from-literal=key={secrets.token_hex(32)}")
    # The schedule is February 31, so that only the jobs of this test run.
    settings = "backup.claim=backups,backup.keySecret=key,backup.keep=2,backup.schedule=0 0 31 2 *"
    release.install(settings)
    saved = []
    for number in range(3):
        release.keelctl("put", "backup", str(number))
        release.kubectl("create", "job", f"backup-{number}", "--from=cronjob/keel-backup")
        release.kubectl("wait", f"job/backup-{number}", "--for=condition=complete", f"--timeout={WAIT_S}s")
        files = sorted(path.name for path in release.claim_directory("backups").glob("*.keel*"))
        saved.append(files[-1])
        release.kubectl("delete", "job", f"backup-{number}")
    assert files == saved[1:], "the job keeps the newest two snapshots"
    fails_with("encrypted", programs.run, program_path("keelctl"), "snapshot", "verify",
               release.claim_directory("backups") / saved[-1])
    release.uninstall()
    release.install(f"{settings},replicas=1,backup.restore={saved[-1]}")
    with release.under_load("1 to 3 after a restore", pods(3)):
        release.upgrade("replicas=3,backup.restore=")
    assert release.keelctl("get", "backup", "--print-value-only") == "2\n"


def put_and_await_archive(release, value):
    def status():
        return json.loads(release.keelctl("status", "-w", "json"))["backup"]
    wait_for("a rehearsal passes", lambda: status()["rehearsal"] == "passed", WAIT_S, pause_s=0.3)
    release.keelctl("put", "greeting", value)
    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    wait_for("the put can be restored", lambda: release.keelctl("put", "later", "x") and (status()["restorableTime"] or "") > now,
             WAIT_S, pause_s=0.3)


def test_the_archive_brings_back_a_cluster_that_lost_all_volumes(release):
    *_, back_up, restore, _, _ = shell_blocks("docs/guides/kubernetes.md", __file__)
    credentials = release.node.path("/run/credentials")
    credentials.write_text(f"[default]\naws_access_key_id = {USER.access_key}\naws_secret_access_key = {USER.secret_key}\n")
    store = MotoForPods()  # this may fetch moto, which the node's network cannot
    with release.node.in_network(), store:
        variables = {"BUCKET": BUCKET, "REGION": REGION, "CREDENTIALS": "/run/credentials",
                     "S3_URL": f"http://{release.node.address}:{store.port}"}
        release.install("replicas=3")
        with release.replacing(*pods(3)):
            release.run_block(back_up, **variables)
        put_and_await_archive(release, "first")
        release.run_block(restore, **variables)
        release.wait_ready()
        assert release.keelctl("get", "greeting", "--print-value-only") == "first\n"
        # restore.from stays set. One empty pod must join the cluster, and of three the first must restore the newer archive.
        for lost in (["keel-1"], pods(3)):
            put_and_await_archive(release, f"lost {len(lost)}")
            before = release.members()
            with release.replacing(*lost):
                release.kubectl("delete", "pvc", *(f"data-{name}" for name in lost), "--wait=false")
                release.kubectl("delete", "pod", *lost)
            assert [name for name, member in sorted(release.members().items()) if before[name] != member] == lost
            assert release.keelctl("get", "greeting", "--print-value-only") == f"lost {len(lost)}\n"


def test_the_commands_of_the_documentation_work(release):
    install, scale, *_, back_up, restore = shell_blocks("docs/guides/kubernetes.md", __file__)
    check_healthy(release.run_block(install, IMAGE=IMAGE))
    release.run_block(scale)
    release.wait_ready()
    assert sorted(release.members()) == pods(5)
    release.keelctl("put", "greeting", "hello")
    release.node.call("POST", f"{release.prefix}/persistentvolumeclaims", CLAIM)
    release.run_block(back_up)
    release.kubectl("wait", "job/first-backup", "--for=condition=complete", f"--timeout={WAIT_S}s")
    release.keelctl("put", "greeting", "too late")
    release.run_block(restore, FILE=max(release.claim_directory("backups").glob("*.keel")).name)
    release.wait_ready()
    assert sorted(release.members()) == pods(3)
    assert release.keelctl("get", "greeting", "--print-value-only") == "hello\n"
