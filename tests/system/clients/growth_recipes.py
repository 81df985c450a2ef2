"""Runs the Python recipes of docs/guides/recipes.md for growth_test.py, and prints the records that each visits, as JSON.

The argument is the number of repetitions. A function of the page that has no row in `make_calls` fails the run."""

import ast
import json
import os
import re
import sys
import types
import urllib.request
import uuid

from tests.support import pages


def count_visits(endpoint, call, repetitions):
    """Returns the mean number of records that the member visits for a call."""
    def read_total():
        with urllib.request.urlopen(f"http://{endpoint}/metrics", timeout=120) as reply:
            return float(re.search(rb"^keel_store_records_visited_total (\S+)$", reply.read(), re.MULTILINE)[1])
    # The page of metrics visits records too, when it counts the tasks of queues.
    first, before = read_total(), read_total()
    for _ in range(repetitions):
        call()
    return (read_total() - before - (before - first)) / repetitions


def load_recipes():
    """Returns the page's program without its last part, which calls the recipes, and the names of its functions."""
    tree = ast.parse(pages.join_blocks(["docs/guides/recipes.md"], "python")["recipes"])
    tree.body.pop()
    module = sys.modules["recipes"] = types.ModuleType("recipes")
    exec(compile(tree, "recipes.md", "exec"), vars(module))  # pylint: disable=exec-used
    return module, {node.name for node in tree.body if isinstance(node, ast.FunctionDef)}


def make_calls(recipes, client):
    order, stored, run = recipes.Order("ann", "cup"), [], uuid.uuid4().hex
    requests = (f"z{run}{number}" for number in range(sys.maxsize))
    return {
        "save_user": lambda: recipes.save_user(client, recipes.User("ann", "ann@example.com")),
        "find_user": lambda: recipes.find_user(client, "ann@example.com"),
        "list_orders": lambda: recipes.list_orders(client, "ann"),
        "log_in": lambda: recipes.log_in(client, "f3a9", "ann"),
        "user_of": lambda: recipes.user_of(client, "f3a9"),
        "write_report_alone": lambda: recipes.write_report_alone(client, "all is well"),
        "restock": lambda: recipes.restock(client, "cup", 2),
        "store_order": lambda: stored.append(recipes.store_order(client, order)),
        "pay": lambda: recipes.pay(client, stored.pop()),
        "order_and_ship": lambda: recipes.order_and_ship(client, order),
        "ship_next": lambda: recipes.ship_next(client),
        "sell": lambda: recipes.sell(client, order),
        "sell_once": lambda: recipes.sell_once(client, next(requests), order),
    }


def main():
    recipes, names = load_recipes()
    with recipes.keel.Client(timeout=120) as client:
        for table in recipes.users, recipes.orders, recipes.shipping:
            client.create(table)
        calls = make_calls(recipes, client)
        assert set(calls) == names, f"every recipe needs a row in make_calls: {names ^ set(calls)}"
        endpoint, repetitions = os.environ["KEELCTL_ENDPOINTS"], int(sys.argv[1])
        print(json.dumps({name: count_visits(endpoint, call, repetitions) for name, call in calls.items()}))


if __name__ == "__main__":
    main()
