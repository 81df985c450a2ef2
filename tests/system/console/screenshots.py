"""Makes the pictures of docs/guides/console.md, from a cluster with the data and the load of a small shop.

    /usr/bin/python3 -m tests.system.console.screenshots [--folder docs/guides/console] [--seconds 60] [--all]

With --all it takes every page in several sizes, themes and languages, for a review of the design.
The fonts are those of Debian's packages fonts-inter and fonts-wqy-microhei.
"""

import argparse
import math
import random
import signal
import threading
import time

import grpc

from tests.support.cluster import field
from tests.support.settings import program_path
from tests.system.console import calls


def make_load(member, stop):
    with member.cluster.open_channel(member.endpoint) as channel:
        put, get = (channel.unary_unary(f"/etcdserverpb.KV/{method}") for method in ("Put", "Range"))
        token = [("token", calls.call(member, "auth/authenticate", {"name": "checkout", "password": "checkout"})["token"])]
        phase = random.uniform(0, 6)
        while not stop.wait(0.012 + 0.006 * math.sin(time.time() / 5 + phase)):
            key = field(1, b"carts/%05d" % random.randrange(12_000))
            cart = b'{"items":["teapot","green-tea"],"total_cents":%d}' % random.randrange(500, 9000)
            try:
                if random.random() < 0.3:
                    put(key + field(2, cart), metadata=token)
                else:
                    get(key, metadata=token)
            except grpc.RpcError:
                return


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--folder", default="docs/guides/console")
    parser.add_argument("--seconds", default="60", help="duration of the load that the charts show")
    parser.add_argument("--all", action="store_true")
    options = parser.parse_args()
    arguments = options.folder, options.seconds, "yes" if options.all else ""
    stop = threading.Event()
    with calls.ArchivedCluster(program_path("keeld"), extra=["--warning-unary-request-duration=100ms"]) as cluster:
        def load():
            # After a restart, the charts do not show the writes that have filled the cluster.
            for member in cluster.members:
                member.stop()
            cluster.start()
            for member in cluster.members:
                threading.Thread(target=make_load, args=(member, stop), daemon=True).start()

        def stall():
            leader = cluster.leader()
            leader.process.send_signal(signal.SIGSTOP)
            time.sleep(random.uniform(0.15, 0.4))
            leader.process.send_signal(signal.SIGCONT)
        actions = {"load": load, "stall": stall, "kill": cluster.members[2].kill,
                   "write": lambda name, text: (cluster.directory / name).write_text(text),
                   "keelctl": lambda user, *words: calls.keelctl(cluster, f"--user={user}:{user}", *words)}
        calls.browse(cluster.members[0], "screenshots.mjs", *arguments, actions=actions)
        stop.set()


if __name__ == "__main__":
    main()
