"""Writes, reads and watches keys. The client reads KEELCTL_ENDPOINTS, or uses 127.0.0.1:2379."""

import keel

with keel.Client() as client:
    client.put("greeting", "hello")
    print(client.get("greeting"))

    with client.watch("greeting") as watch:
        client.put("greeting", "good night")
        print(next(watch).value)
