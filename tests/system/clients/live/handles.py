"""The configs and resolvers in a driver."""

from tests.support.adaptive_timeout import wait_for
from tests.system.clients.drivers import REPLY_TIMEOUT_S, Handle
from tests.system.clients.live.layout import as_bytes, version_of

# The driver's check refuses this limit, unless a scenario names another one.
BAD_LIMIT = 13
# An instance reads its config again about once a minute. A shorter timeout shows that its watches work.
CHANGE_TIMEOUT_S = 40


def await_equal(read, want, what, timeout_s=CHANGE_TIMEOUT_S):
    """Waits until `read` returns `want`. A timeout shows the last result."""
    seen = [None]

    def is_equal():
        seen[0] = read()
        return seen[0] == want

    try:
        wait_for(what, is_equal, timeout_s)
    except AssertionError as error:
        raise AssertionError(f"{error}: got {seen[0]!r:.500}, want {want!r:.500}") from error


def raw_of(config):
    def decode(text):
        return bytes.fromhex(text["hex"]) if isinstance(text, dict) else text.encode()

    return {decode(name): decode(value) for name, value in config["raw"]}


class Stream(Handle):
    def __init__(self, client, op, **fields):
        handle = client.begin(op, **fields)
        super().__init__(handle.driver, handle.name, handle.future)
        self.reply = self.await_reply()

    def lines(self, kind):
        return [message[kind] for message in list(self.messages) if kind in message]


class LiveConfig(Stream):
    def __init__(self, client, keys, reject=BAD_LIMIT, **options):
        super().__init__(client, "load_config", prefix=keys.prefix, reject=reject, **options)
        self.first = self.reply["config"]

    def current(self):
        return self.driver.call("current", name=self.name)["config"]

    def rejected(self):
        return self.driver.call("current", name=self.name).get("rejected") or {}

    def await_running(self, config, is_candidate=False, timeout_s=CHANGE_TIMEOUT_S):
        """Waits until the cluster has confirmed this config, and returns its typed value."""
        def state():
            current = self.current()
            return current["version"], current["is_candidate"], current["from_cache"]

        await_equal(state, (version_of(config), is_candidate, False), "version, is_candidate and from_cache", timeout_s)
        current = self.current()
        assert raw_of(current) == as_bytes(config), "the raw config"
        return current["value"]

    def await_rejected(self, config):
        """Returns the reason. With None, waits until nothing is rejected."""
        want = None if config is None else version_of(config)
        await_equal(lambda: self.rejected().get("version"), want, "the rejected version")
        return self.rejected().get("reason")

    def await_callbacks(self, *configs):
        await_equal(lambda: [each["version"] for each in self.lines("config")], list(map(version_of, configs)), "the callbacks")

    def count_checks(self, limit):
        return sum(value["limit"] == limit for value in self.lines("checked"))


class Resolver(Stream):
    def __init__(self, client, service, **options):
        super().__init__(client, "resolve", service=service, **options)

    def instances(self):
        return self.driver.call("instances", name=self.name)["instances"]

    def addresses(self):
        return addresses_of(self.instances())

    def is_stale(self):
        return self.driver.call("instances", name=self.name)["is_stale"]

    def pick(self, count, **options):
        return self.driver.call("pick", name=self.name, count=count, **options)["addresses"]

    def await_addresses(self, *addresses):
        await_equal(self.addresses, list(addresses), "the addresses", REPLY_TIMEOUT_S)


def addresses_of(instances):
    return [instance["address"] for instance in instances]
