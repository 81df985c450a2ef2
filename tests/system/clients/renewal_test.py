"""Tests that no library notices how the members of `keelctl cluster init` renew their certificates."""

import contextlib
import itertools
import signal
import socket
import ssl
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.repeating import repeating


def read_expiry(host):
    trust = ssl.create_default_context(cafile=host.folder / "ca.pem")
    with trust.wrap_socket(socket.create_connection(("127.0.0.1", host.port)), server_hostname="127.0.0.1") as connection:
        return ssl.cert_time_to_seconds(connection.getpeercert()["notAfter"])


@contextlib.contextmanager
def killed(host):
    host.kill()
    yield
    host.init()


@contextlib.contextmanager
def frozen(host):
    host.send(signal.SIGSTOP)
    yield
    host.send(signal.SIGCONT)


class Writer:
    def __init__(self, client):
        self.client, self.writes, self.errors = client, 0, []
        self.key = f"shop/{client.driver.name}"

    def __call__(self):
        try:
            self.client.put(key=self.key, value=str(self.writes))
            assert self.client.read(self.key) == str(self.writes)
            self.writes += 1
        except Exception as error:  # pylint: disable=broad-except
            self.errors.append(error)


def await_writes(writers):
    for writer, wanted in [(writer, writer.writes + 3) for writer in writers]:
        wait_for(f"{writer.key} is written", lambda: writer.errors or writer.writes >= wanted, 120)
        assert not writer.errors


@pytest.mark.parametrize("validity_s, duration_s", [(15, 0), pytest.param(120, 600, marks=pytest.mark.soak)])
def test_short_lived_certificates_and_faults_fail_no_request(site, drivers, validity_s, duration_s):
    hosts = site.start("abc", f"--cert-validity={validity_s}s")
    app = hosts[0].add_app("shop", "--prefix=shop/")
    login = {"ca": app["KEELCTL_CACERT"], "user": "shop", "password": app["KEELCTL_PASSWORD"], "timeout_ms": 60_000}
    with contextlib.ExitStack() as stack:
        writers = [Writer(stack.enter_context(driver.open(*app["KEELCTL_ENDPOINTS"].split(","), **login))) for driver in drivers]
        for writer in writers:
            writer()
            stack.enter_context(repeating(writer, 0.05))
        end = time.monotonic() + duration_s
        for number, host, fault in zip(itertools.count(), itertools.cycle(hosts), itertools.cycle((killed, frozen))):
            if number >= len(hosts) and time.monotonic() >= end:
                break
            expiry = read_expiry(host)
            assert expiry <= time.time() + validity_s
            with fault(host):
                await_writes(writers)
                if number < 2:
                    wait_for("the certificate of the absent member has expired", lambda: time.time() > expiry + 1, 2 * validity_s)
            await_writes(writers)
    assert not [error for writer in writers for error in writer.errors]
    assert "certificate-expires" not in hosts[0].doctor()
    print(f"{number} faults, {sum(writer.writes for writer in writers)} writes and as many reads")
