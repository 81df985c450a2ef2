"""Follows the guide "Change a table while the shop runs", while instances of its two versions sell, pay and list orders."""

import contextlib
import json
import os
import subprocess
import sys
import threading

import pytest

from tests.support import pages
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.support.settings import BIN, ROOT
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import ENVIRONMENT, REPLY_TIMEOUT_S

PAGE = "docs/guides/change_a_table.md"
OLD_ORDERS = 1500  # The server needs several steps for their index.
# It pays for orders of both versions, and for those that the backfill is changing. It ends with its input, or at the first error.
INSTANCE = """
import importlib, random, select, sys
shop, chance = importlib.import_module(sys.argv[1]), random.Random(1)
while not select.select([sys.stdin], [], [], 0.005)[0]:
    item = chance.choice(["tea/green", "tea/black", "pots/red"])
    sold = shop.sell(item)
    paid = chance.choice([sold - 1, chance.randint(1, sold)])
    shop.pay(paid)
    assert shop.newest(item)[0].id >= sold
    print(sold, item, paid, flush=True)
"""


class Shop:
    """Runs the programs and commands of the guide in a folder, and notes what its instances have acknowledged."""

    def __init__(self, folder, endpoint):
        variables = {"KEELCTL_ENDPOINTS": endpoint, "PYTHONPATH": str(ROOT / "client/python"), "PYTHONDONTWRITEBYTECODE": "1",
                     "PATH": os.pathsep.join((str(BIN), os.path.dirname(sys.executable), ENVIRONMENT["PATH"]))}
        self.options = {"cwd": folder, "env": ENVIRONMENT | variables, "text": True, "stdout": subprocess.PIPE}
        self.sold, self.paid = {}, set()
        self._rounds = {}  # of each running version
        for block in pages.read(PAGE):
            if "file" in block.notes:
                (folder / block.notes["file"]).write_text(block.text, encoding="utf-8")

    def run(self, script):
        """Returns the output, when all instances have also worked after the script."""
        done = subprocess.run(["bash", "-ec", script], stderr=subprocess.STDOUT, check=False, **self.options)
        assert done.returncode == 0, done.stdout
        self.await_work()
        return done.stdout

    def await_work(self):
        before = dict(self._rounds)
        wait_for("all instances work", lambda: all(self._rounds[version] >= before[version] + 20 for version in before), REPLY_TIMEOUT_S)

    @contextlib.contextmanager
    def running(self, version):
        def read():
            for sold, item, paid in map(str.split, process.stdout):
                self.sold[int(sold)] = item
                self.paid.add(int(paid))
                self._rounds[version] += 1
        self._rounds[version] = 0
        with subprocess.Popen([sys.executable, "-c", INSTANCE, version], stdin=subprocess.PIPE, **self.options) as process:
            reader = threading.Thread(target=read)
            reader.start()
            try:
                self.await_work()
                yield
            finally:
                process.stdin.close()
                reader.join()
        del self._rounds[version]
        assert process.returncode == 0, f"{version} has failed"


@pytest.mark.languages("python")
@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_the_shop_loses_nothing_while_its_table_changes(cluster, tmp_path):
    add_index, backfill, drop_index, roll_back = (block.script for block in pages.shell_blocks(PAGE, __file__))
    gateway = Gateway(cluster.members[0].endpoint)
    shop = Shop(tmp_path, gateway.endpoint)

    def read_orders():
        return {int(key.rpartition(b"/")[2]): json.loads(row) for key, row in gateway.list("sales/").items()}

    def list_indexes():
        return sorted(index["fields"] for index in gateway.post("keel/tables/list", name="sales")["tables"][0]["indexes"])
    shop.run("python3 shop_v1.py")
    gateway.post("keel/txn", mode="STEPS", success=[{"request_insert": {"table": "sales", "value": '{"item": "cups/old", "status": "new"}'}}] * OLD_ORDERS)
    shop.sold = dict.fromkeys(range(1, OLD_ORDERS + 1), "cups/old")
    with contextlib.ExitStack() as old, contextlib.ExitStack() as new:
        old.enter_context(shop.running("shop_v1"))
        shop.run(add_index)
        assert list_indexes() == [["category"], ["item"]]
        new.enter_context(shop.running("shop_v2"))
        shop.run(backfill)
        assert {order.get("category") for order in read_orders().values() if order["item"] == "cups/old"} == {"cups"}
        old.close()
        assert shop.run(backfill) == "0 orders have no category\n"
        shop.run(drop_index)
        assert "was dropped" in shop.run("python3 shop_v1.py")
        assert list_indexes() == [["category"]]
        shop.run(roll_back)
        filled = set(read_orders())
        old.enter_context(shop.running("shop_v1"))
        new.close()
        shop.await_work()
    orders = read_orders()
    assert {number: order["item"] for number, order in orders.items()} == shop.sold
    assert {number for number, order in orders.items() if order["status"] == "paid"} == shop.paid
    assert [number for number in filled if orders[number].get("category") != shop.sold[number].partition("/")[0]] == []
    assert list_indexes() == [["category"], ["item"]]
    assert not gateway.post("keel/tables/verify", name="sales").get("problems")
