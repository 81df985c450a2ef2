"""The rows and helpers that the tests of `keelctl table export` and `table import` share."""

import json
import re

from tests.system.clients.direct import Gateway
from tests.system.keelctl.calls import keelctl, run

# A careless format would confuse or lose each of these values. The names are the parts of their keys.
AWKWARD_ROWS = {
    "%020d" % 1: {"zip": "10115", "total": 7, "paid": True, "note": 'a "b",\r\n字\n', "to": {"city": "Ulm", "floors": [1, None]}},
    "%020d" % 2: {"zip": "007", "total": None, "paid": False, "note": "", "to": []},
    "%020d" % 3: {"zip": 10115, "total": 2**63 - 1, "note": '{"a":1}', "to": "Bonn", "id": 9, "_ID": "x"},
    "%020d" % 4: {},
    "7": {"note": "\\.", "a,\"b\"": -1.5e-7, "sex": "f"},
    "007": {"note": "null", "zip": "true", "": " [1]"},
    "a/b,\"c\"\n": {"note": "\\N\ttab\\", "to": "[]"},
}


def gateway_of(cluster):
    return Gateway(cluster.running()[0].endpoint)


def put_rows(cluster, table, rows):
    run(cluster, "table", "create", table)
    gateway_of(cluster).commit({f"{table}/{name}": json.dumps(row, indent=1) for name, row in rows.items()})


def stored_rows(cluster, table):
    return {key.decode().removeprefix(table + "/"): json.loads(value) for key, value in gateway_of(cluster).list(table + "/").items()}


def numbered_rows(cluster, table):
    return {int(name): row for name, row in stored_rows(cluster, table).items()}


def import_text(cluster, path, text, *flags, table="orders"):
    """Returns the result, and the reasons for the refused rows by their lines."""
    path.write_bytes(text if isinstance(text, bytes) else text.encode())
    result = keelctl(cluster, "table", "import", table, str(path), *flags)
    return result, {int(line): why for line, why in re.findall(r"^line (\d+): (.*)", result.stderr, re.M)}
