"""Forks with a config, a resolver and a registration. test_live.py runs this."""

import os
import queue
import sys
import time
import warnings

import keel

warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def count_reports():
    return len(list(client.scan("__keel/instances/app/")))


def run_child(number):
    client.put("app/n", number)
    # The callback comes although the child has not touched the config.
    assert changes.get(timeout=120).value == config.current().value == {"n": number}
    with client.register("s", "child:1"):
        wait_until(lambda: resolver.pick().address == "child:1")
    wait_until(lambda: count_reports() >= 2)
    if number == 2:
        for each in registration, config, resolver, client:
            each.close()


client, changes = keel.Client(timeout=120), queue.SimpleQueue()
config = client.load_config("app/", dict, on_change=changes.put)
registration = client.register("s", "parent:1")
resolver = client.resolve("s")
wait_until(lambda: client.get("services/s/parent:1"))
created = client.entry("services/s/parent:1").create_revision

# The first child closes everything, the second only exits, and the third does so at once.
for number in 2, 3, None:
    pid = os.fork()
    if pid == 0:
        sys.exit(number and run_child(number))
    assert os.waitpid(pid, 0)[1] == 0
    assert not number or changes.get(timeout=120).value == {"n": number}
    wait_until(lambda: count_reports() == 1)

assert client.entry("services/s/parent:1").create_revision == created
wait_until(lambda: resolver.instances() == [keel.Instance("parent:1")])
