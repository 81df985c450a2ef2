"""Starts, saves and restores clusters of etcd and Keel."""

import subprocess

from tests.support.cluster import CHEAP_PASSWORDS, PATIENT_ENVIRONMENT, STEADY_LEADER, Cluster
from tests.support.settings import OPTIONS, program_path
from tests.system.migration.contents import AS_ROOT

KEELCTL = program_path("keelctl")
ETCD = program_path("etcd")
ETCDUTL = OPTIONS.programs.get("etcdutl", "etcdctl")  # Debian's etcdctl still restores snapshots
COMMAND_S = 600


def make_cluster(program, nodes=3, extra=(), starts=True):
    # A single etcd waits for an election timeout at each start, and no other member can take its place.
    quick_start = ["--heartbeat-interval=10", "--election-timeout=100"] if program == ETCD else []
    return Cluster(program, nodes, [CHEAP_PASSWORDS, *(quick_start if nodes == 1 else [STEADY_LEADER]), *extra], starts)


def run(*command, succeeds=True):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=COMMAND_S,
                          env=PATIENT_ENVIRONMENT, check=False)
    assert (done.returncode == 0) == succeeds, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout if succeeds else done.stderr


def endpoints(cluster):
    return ",".join(member.endpoint for member in cluster.members)


def save(cluster, path):
    run("etcdctl", f"--endpoints={cluster.members[0].endpoint}", "--dial-timeout=20s", f"--command-timeout={COMMAND_S}s",
        AS_ROOT, "snapshot", "save", path)
    return path


def restore(tool, source, cluster, *flags):
    for member in cluster.members:
        run(tool, "snapshot", "restore", source, f"--name={member.name}", f"--data-dir={member.data_dir}", *flags,
            f"--initial-cluster={cluster.initial}", f"--initial-advertise-peer-urls={member.peer_url}",
            "--initial-cluster-token=test")
    cluster.start()
