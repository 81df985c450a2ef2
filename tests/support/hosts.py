"""A cluster whose members have their own hosts and know each other by name, with two name servers
and a firewall between the hosts.

Each cluster moves the thread that creates it into new network and mount namespaces until it is
closed, which needs root. So several clusters can use the same addresses at once, no packet leaves
the test, and the kernel removes everything when the test ends. Use a cluster only on that thread,
and only over HTTP, because the threads of gRPC's library stay in the old namespace."""

import base64
import http.client
import json
import pathlib
import select
import socket
import struct
import subprocess
import threading

from tests.support.cluster import CALL_TIMEOUT_S, Cluster
from tests.support.network import command, own_network

NAME_SERVERS = ("10.77.0.253", "10.77.0.254")
RECORD_TYPES = {1: socket.AF_INET, 28: socket.AF_INET6}  # A and AAAA
# The bridge drops the packets, so their sender gets no error. ARP always passes, for the same reason.
FIREWALL = """table bridge firewall {
  set dead { type ipv4_addr; }
  set forgotten { type ipv4_addr . inet_service . ipv4_addr . inet_service; }
  chain faults { }
  chain everywhere {
    jump faults
    ip saddr @dead drop
    ip daddr @dead drop
    ip saddr . tcp sport . ip daddr . tcp dport @forgotten drop
    ip daddr . tcp dport . ip saddr . tcp sport @forgotten drop
    ip6 nexthdr tcp drop
  }
  chain arriving { type filter hook prerouting priority 0; jump everywhere; }
  chain leaving { type filter hook output priority 0; jump everywhere; }
}"""


def batch(words, text):
    result = subprocess.run(words, input=text, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise AssertionError(f"{' '.join(words)}: {result.stderr.strip()}")


def nft(text):
    batch(["nft", "-f", "-"], text + "\n")


def drop(matches):
    """Drops the packets with any of these matches of nft, all from the same moment on."""
    nft("\n".join(f"add rule bridge firewall faults {match} drop" for match in matches))


def encode(text):
    return base64.b64encode(text.encode()).decode()


class NameServers:
    """Answers queries at all NAME_SERVERS. Queries to a server or for a name in `silent` get no answer."""

    def __init__(self):
        self.addresses = {}  # for each name, a list of IPv4 and IPv6 addresses
        self.silent = set()
        self.sockets = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in NAME_SERVERS]
        for server, address in zip(self.sockets, NAME_SERVERS):
            server.bind((address, 53))
        self.is_closed = False
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def _serve(self):
        while not self.is_closed:
            for server in select.select(self.sockets, [], [], 0.2)[0]:
                query, sender = server.recvfrom(512)
                if server.getsockname()[0] not in self.silent and (reply := self._answer(query)):
                    server.sendto(reply, sender)

    def _answer(self, query):
        """Returns the reply to a query (RFC 1035, section 4.1), or None."""
        labels, at = [], 12
        while size := query[at]:
            labels.append(query[at + 1 : at + 1 + size].decode())
            at += 1 + size
        name, (kind,) = ".".join(labels), struct.unpack_from("!H", query, at + 1)
        if name in self.silent:
            return None
        records = []
        for address in self.addresses.get(name, ()):
            family = socket.AF_INET6 if ":" in address else socket.AF_INET
            if RECORD_TYPES.get(kind) == family:
                data = socket.inet_pton(family, address)
                records.append(struct.pack("!HHHIH", 0xC00C, kind, 1, 0, len(data)) + data)
        flags = 0x8580 if name in self.addresses else 0x8583
        return query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + query[12 : at + 5] + b"".join(records)

    def close(self):
        self.is_closed = True
        self.thread.join()
        for server in self.sockets:
            server.close()


class HostsCluster(Cluster):
    """The hosts also have IPv6 addresses, at which all TCP packets are lost. DNS does not list them
    unless a test adds them."""

    needs_root = True

    def __init__(self, program, **options):
        super().__init__(program, **options)
        if "keeld" in pathlib.Path(self.program).name:
            self.extra.append("--insecure")
        self.host_count = 0
        try:
            self._build_network()
        except BaseException:
            self.close()
            raise

    def _build_network(self):
        self.cleanup.enter_context(own_network())
        files = {"resolv.conf": "".join(f"nameserver {address}\n" for address in NAME_SERVERS),
                 "nsswitch.conf": "hosts: files dns\n"}
        for name, text in files.items():
            (self.directory / name).write_text(text)
            command("mount", "--bind", str(self.directory / name), f"/etc/{name}")
        for address in NAME_SERVERS:
            command("ip", "address", "replace", f"{address}/24", "dev", "hub")
        nft(FIREWALL)
        self.dns = NameServers()
        self.cleanup.callback(self.dns.close)
        for member in self.members:
            member.host_name = f"{member.name}.keel.test"
            member.peer_url = f"http://{member.host_name}:2380"
            member.listen_peer_url = "http://0.0.0.0:2380"
            self.move_to_new_host(member)

    def move_to_new_host(self, member):
        """Gives a member that is not running a host with a new address, and updates its name."""
        self.host_count += 1
        host = member.host = f"host{self.host_count}"
        member.address, member.ipv6_address = f"10.77.0.{self.host_count}", f"2001:db8::{self.host_count}"
        batch(["ip", "-batch", "-"], f"netns add {host}\nlink add {host} type veth peer name eth0 netns {host}\n"
              f"link set {host} master hub up\n")
        batch(["ip", "-n", host, "-batch", "-"], f"link set lo up\nlink set eth0 up\n"
              f"address add {member.address}/24 dev eth0\naddress add {member.ipv6_address}/64 dev eth0 nodad\n")
        member.runner = ["setpriv", "--pdeathsig=KILL", "nsenter", f"--net=/run/netns/{host}"]
        member.client_url = f"http://{member.address}:2379"
        self.dns.addresses[member.host_name] = [member.address]

    def power_off(self, member):
        """Kills the member so that no peer learns of it. Its address stays silent for ever."""
        nft(f"add element bridge firewall dead {{ {member.address} }}")
        member.kill()

    def connections(self, port):
        """Returns the open connections to this port of all members, as pairs of ADDRESS:PORT."""
        found = []
        for member in self.members:
            lines = subprocess.run(["ss", "-N", member.host, "-Htn", "state", "established", f"sport = :{port}"],
                                   capture_output=True, text=True, check=True).stdout
            for line in lines.replace("[::ffff:", "").replace("]", "").splitlines():
                found.append(tuple(line.split()[2:4]))
        return found

    def forget_connections(self, port):
        """Drops all further packets of the open connections to this port. New connections work."""
        elements = [" . ".join(ends).replace(":", " . ") for ends in self.connections(port)]
        if not elements:
            raise AssertionError(f"there is no connection to port {port}")
        nft(f"add element bridge firewall forgotten {{ {', '.join(elements)} }}")

    def drop_packets(self, links):
        """Drops all packets from the first member of each pair to the second."""
        drop(f"ip saddr {sender.address} ip daddr {receiver.address}" for sender, receiver in links)

    def block(self, links, clients_of=()):
        """Silences the connections that the first member of each pair opens to the peer URL of the second, as a firewall
        does. A member of Keel sends only on those, so the other direction still works. Also silences the client port of
        the members in `clients_of`."""
        def both_ways(source, url):
            host, port = url.removeprefix("http://").split(":")
            target = self.dns.addresses.get(host, [host])[0]
            return [f"ip saddr {source} ip daddr {target} tcp dport {port}", f"ip daddr {source} ip saddr {target} tcp sport {port}"]

        routes = [(sender.address, receiver.peer_url) for sender, receiver in links]
        routes += [("0.0.0.0/0", member.client_url) for member in clients_of]
        drop(match for route in routes for match in both_ways(*route))

    def cut_off(self, member, from_clients=False):
        """Cuts all links between the member and its peers."""
        links = [link for other in self.others(member) for link in ((member, other), (other, member))]
        self.block(links, [member] * from_clients)

    def heal(self):
        """Ends the faults of the three methods above."""
        nft("flush chain bridge firewall faults")


def call(member, path, request, timeout_s):
    """Calls the JSON gateway. Returns the HTTP status and the reply, or (None, None) if there is no reply."""
    connection = http.client.HTTPConnection(member.endpoint, timeout=timeout_s)
    try:
        connection.request("POST", path, json.dumps(request))
        reply = connection.getresponse()
        return reply.status, json.load(reply)
    except (OSError, http.client.HTTPException, json.JSONDecodeError):
        return None, None
    finally:
        connection.close()


def post(member, path, request, timeout_s=1.0):
    """Calls the JSON gateway. Returns the reply, or None after an error."""
    status, reply = call(member, path, request, timeout_s)
    return reply if status == 200 else None


def writes(member, key="key", value="value", timeout_s=1.0):
    return post(member, "/v3/kv/put", {"key": encode(key), "value": encode(value)}, timeout_s) is not None


def has_value(member, key, value):
    """Returns whether a linearizable read finds this value. The member must answer."""
    status, reply = call(member, "/v3/kv/range", {"key": encode(key)}, CALL_TIMEOUT_S)
    assert status == 200, f"{member.name} has not answered a read: {reply}"
    return [pair["value"] for pair in reply.get("kvs", ())] == [encode(value)]


def serves(member):
    """Returns whether the member answers a linearizable read."""
    return post(member, "/v3/kv/range", {"key": encode("key")}) is not None
