"""Sends each request of the table of costs without a login, as a reader and as a writer, and reads no reply.
It sends them with gRPC, and then as JSON and by the Connect protocol.

No member may use much CPU time or memory for that. The limits are several times what the requests need. Those on CPU
time follow the speed of the machine, which the test measures while it fills the store."""

import contextlib
import itertools
import os
import pathlib
import time

import grpc
import pytest

from tests.support import http2
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import STEADY_LEADER
from tests.system.faults.calls import KV, MIB, TIMEOUT_S, read_methods
from tests.system.faults.costs import DENIED, OK, ROWS, TABLE, WAITS, encode_calls, encode_connect_calls, encode_json_calls
from tests.system.faults.costs import open_session, prepare, to_json

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER, http2.NO_PINGS])
CPU_S_MAX = 3  # on a machine where the members need at most PREPARE_CPU_S to fill the store
PREPARE_CPU_S = 3
COMPACTION_CPU_S_MAX = 15  # likewise, for all rows together
MEMORY_BYTES_MAX = 400 * MIB


def wants_cpu(member):
    for path in pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/stat"):
        with contextlib.suppress(OSError):  # the thread has ended
            if path.read_text(encoding="utf-8").rpartition(") ")[2].startswith("R"):
                return True
    return False


def compaction_cpu_s(member):
    """LevelDB compacts the writes of many rows at a moment of its own choice, often when a later row only reads."""
    ticks = 0
    for path in pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/stat"):
        with contextlib.suppress(OSError):
            ticks += sum(map(int, path.read_text(encoding="utf-8").partition("(keel-compact) ")[2].split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def requests_cpu_s(member):
    return member.cpu_s() - compaction_cpu_s(member)


def await_quiet(cluster, channels, metadata):
    """Waits until all members have applied the writes so far, and are idle. On a busy machine a thread may have work
    and still get no CPU time for a while."""
    put = rpc.PutRequest(key=b"other/").SerializeToString()

    def has_applied():  # a put times out while its member is still busy with earlier writes
        replies = [channel.unary_unary(KV + "Put").future(put, TIMEOUT_S, metadata=metadata) for channel in channels]
        return not [reply for reply in replies if reply.exception() and ("timed out" in reply.details() or reply.result())]
    wait_for("all members have applied a put", has_applied, 2 * TIMEOUT_S)
    used_s, pause_s = None, 0.02
    while used_s != (used_s := cluster.cpu_s()) or any(map(wants_cpu, cluster.members)):
        time.sleep(pause_s)
        pause_s = min(1.2 * pause_s, 0.2)


def reset_peaks(cluster):
    """Returns the most memory that a member uses now."""
    for member in cluster.members:
        pathlib.Path(f"/proc/{member.process.pid}/clear_refs").write_text("5", encoding="ascii")
    return max(member.memory_bytes() for member in cluster.members)


def send(stack, member, frames):
    """Returns when the member has read all frames."""
    client = stack.enter_context(contextlib.closing(http2.Connection(member)))
    client.socket.settimeout(TIMEOUT_S)
    client.begin()
    client.socket.sendall(frames + http2.frame(http2.PING, 0, 0, b"the end."))
    while (frame := client.read_frame())[3] != b"the end.":
        if frame[:2] == (http2.PING, 0):
            client.socket.sendall(http2.frame(http2.PING, http2.ACK, 0, frame[3]))


def result_of(channel, path, attack, metadata):
    replies = channel.stream_stream(path)(iter([attack.encoded]), 0.2 if attack.result == WAITS else TIMEOUT_S, metadata=metadata)
    try:
        next(replies)
        return OK
    except grpc.RpcError as error:
        return error.code().name
    finally:
        replies.cancel()


@pytest.mark.heavy
@pytest.mark.timeout(1800)
@pytest.mark.cluster(nodes=2, extra=("--bcrypt-cost=4", "--auth-token-ttl=3600"))
def test_no_request_costs_a_member_much(cluster):
    """A third member would only repeat a part of the follower's work."""
    users, member, failures = prepare(cluster), cluster.follower(), []
    slowness = max(1, cluster.cpu_s() / PREPARE_CPU_S)
    with contextlib.ExitStack() as opened:
        channel, *others = (opened.enter_context(grpc.insecure_channel(each.endpoint, [("grpc.max_receive_message_length", -1)]))
                            for each in (member, *cluster.others(member)))
        methods = read_methods(channel)
        assert sorted(set(methods) ^ set(TABLE)) == [], "methods without a row in costs.py, or rows without a method"
        for (path, attack), door in itertools.product(ROWS, ("gRPC", "JSON", "Connect")):
            # Root's methods all refuse in the same way, so one of them is enough for the gateway.
            if door != "gRPC" and attack.result == DENIED and path != KV + "Compact":
                continue
            if door == "JSON" and not (request := to_json(methods[path], attack)):
                continue
            for _ in range(5):  # on a starved machine a write times out
                before_bytes, before_s = reset_peaks(cluster), [requests_cpu_s(each) for each in cluster.members]
                if door != "gRPC" or (result := result_of(channel, path, attack, users["writer"])) != "UNAVAILABLE":
                    break
                await_quiet(cluster, [channel, *others], users["other"])
            if door == "gRPC" and result != attack.result:
                failures.append(f"{path}, {attack.about}: got {result}, want {attack.result}")
            with contextlib.ExitStack() as stack:
                for login in (users["nobody"], users["reader"], users["writer"]):
                    send(stack, member, encode_json_calls(*request, attack.calls, login) if door == "JSON" else
                         encode_connect_calls(methods[path], path, attack, login) if door == "Connect" else
                         encode_calls(path, attack, login, attack.calls, open_session(member, attack, login)))
                await_quiet(cluster, [channel, *others], users["other"])
            await_quiet(cluster, [channel], users["other"])
            used_s = max(requests_cpu_s(each) - began_s for each, began_s in zip(cluster.members, before_s))
            used_bytes = max(each.memory_bytes("VmHWM") for each in cluster.members)
            row = f"{path}, {attack.about}, {door}: {used_s:.2f} s, from {before_bytes // MIB} to {used_bytes // MIB} MiB"
            print(row, flush=True)
            if used_s > slowness * CPU_S_MAX or used_bytes > MEMORY_BYTES_MAX:
                failures.append(f"{row}; the limits are {slowness * CPU_S_MAX:.2f} s and {MEMORY_BYTES_MAX // MIB} MiB")
    compactions_s = max(map(compaction_cpu_s, cluster.members))
    print(f"all compactions: {compactions_s:.2f} s; slowness of the machine: {slowness:.1f}")
    if not 0 < compactions_s <= slowness * COMPACTION_CPU_S_MAX:
        failures.append(f"all compactions: {compactions_s:.2f} s; want more than 0 and at most {slowness * COMPACTION_CPU_S_MAX:.2f} s")
    if failures:
        pytest.fail("\n".join(failures))
