"""One user sends small writes whose schema checks cost much. The checks of another user must not wait for them all."""

import json

import pytest

from tests.support.calls import Client, rpc
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER
from tests.system.faults.calls import TIMEOUT_S
from tests.system.faults.costs import log_in

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, CHEAP_PASSWORDS])
WRITES = 200
# Each level refers twice to the next one, so every check uses up its budget.
COSTLY_SCHEMA = json.dumps({"$ref": "#/d/0", "d": [*({"allOf": [{"$ref": f"#/d/{level + 1}"}] * 2} for level in range(40)), True]})
ALIASES = "a0: &a0 [x]\n" + "".join(f"a{level + 1}: &a{level + 1} [*a{level}, *a{level}]\n" for level in range(13))


def test_a_check_overtakes_the_costly_checks_of_another_user(cluster):
    member = cluster.leader()
    with Client([member], TIMEOUT_S) as client:
        for scope in ("yaml", "tree"):
            client.put(f"__keel/schemas/{scope}/ann/{scope}/", COSTLY_SCHEMA)
            client.put(f"__keel/schemas/{scope}/root/{scope}/", "false")
        for command in ("user add root:root", "user grant-role root root", "user add ann:ann", "role add ann",
                        "user grant-role ann ann", "role grant-permission ann readwrite ann/ --prefix", "auth enable"):
            assert cluster.etcdctl(*command.split()).returncode == 0, command
        logins = {user: log_in(member, user) for user in ("root", "ann")}

        def start_put(user, scope, value="1"):
            request = rpc.PutRequest(key=f"{user}/{scope}/key".encode(), value=value.encode())
            return client.kv.Put.future(request, TIMEOUT_S, metadata=logins[user])

        for scope in ("yaml", "tree"):
            costly = [start_put("ann", scope) for _ in range(WRITES)]
            # Root's schema refuses the write, so a slow disk cannot delay the reply.
            assert "is not allowed" in start_put("root", scope).details()
            overtaken = sum(call.cancel() for call in costly)
            assert overtaken > WRITES // 2, scope
        assert "the aliases expand to more than 64 times" in start_put("root", "yaml", ALIASES).details()
