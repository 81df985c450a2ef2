"""A connection to the shop's balancer over HTTPS, for one thread."""

import collections
import functools
import http.client
import json
import select
import ssl

from .processes import ShopError

# `status` is 0 if no reply arrived.
Reply = collections.namedtuple("Reply", "status body headers")


@functools.cache
def tls_context(ca_file):
    return ssl.create_default_context(cafile=ca_file)


class Api:
    def __init__(self, port, ca_file, token=None):
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=120, context=tls_context(ca_file))
        self.token = token
        self.resent = 0

    def call(self, method, path, body=None, key=None):
        """`key` is the idempotency key. A balancer that reloads closes its idle connections. Like a browser, this
        sends the request again if that happens just then, and counts it in `resent`."""
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        if key:
            headers["Idempotency-Key"] = key
        if self.connection.sock and select.select([self.connection.sock], [], [], 0)[0]:
            self.connection.close()
        was_open = self.connection.sock is not None
        try:
            self.connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = self.connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            if was_open and isinstance(error, (ConnectionError, ssl.SSLEOFError)):
                self.resent += 1
                return self.call(method, path, body, key)
            return Reply(0, repr(error), {})
        is_json = response.getheader("Content-Type") == "application/json"
        return Reply(response.status, json.loads(text) if is_json else text, response.headers)

    def expect(self, method, path, body=None, key=None):
        """Returns the body of the reply, which must be a success."""
        reply = self.call(method, path, body, key)
        if reply.status != 200:
            raise ShopError(f"{method} {path} returned {reply.status}: {reply.body}")
        return reply.body
