"""Clusters with TLS, and with TLS and auth.

openssl makes all certificates, so nothing here depends on Keel's own code for them."""

import pathlib
import ssl
import subprocess

import grpc

from tests.support.cluster import CHEAP_PASSWORDS, Cluster

DAY = 1
USER = "ann"
PASSWORD = "ann's password"


class Authority:
    """A CA in a directory, which issues certificates into the same directory."""

    def __init__(self, directory, name="ca"):
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(exist_ok=True)
        self.name = name
        # Python 3.13 refuses a CA without a key usage.
        self._openssl("-subj", f"/CN={name}", "-addext", "keyUsage=critical,keyCertSign,cRLSign", name=name)

    def _openssl(self, *arguments, name):
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
             "-days", str(DAY), "-keyout", self.path(f"{name}.key"), "-out", self.path(f"{name}.pem"), *arguments],
            check=True, capture_output=True)

    def path(self, name):
        return str(self.directory / name)

    def issue(self, name, hosts="IP:127.0.0.1,DNS:localhost", purposes="serverAuth,clientAuth", subject=None):
        """Returns the paths of the certificate and its key."""
        self._openssl(
            "-CA", self.path(f"{self.name}.pem"), "-CAkey", self.path(f"{self.name}.key"),
            "-subj", subject or f"/CN={name}",
            "-addext", "basicConstraints=critical,CA:FALSE", "-addext", f"extendedKeyUsage={purposes}",
            *(("-addext", f"subjectAltName={hosts}") if hosts else ()), name=name)
        return self.path(f"{name}.pem"), self.path(f"{name}.key")

    def revoke(self, name):
        """Returns a revocation list in PEM format with only this certificate."""
        (self.directory / "revoked").write_text("")
        (self.directory / "ca.cnf").write_text("[own]\ndatabase = revoked\n")
        command = ["openssl", "ca", "-config", "ca.cnf", "-name", "own", "-md", "sha256",
                   "-cert", f"{self.name}.pem", "-keyfile", f"{self.name}.key"]
        for step in ["-revoke", f"{name}.pem"], ["-gencrl", "-crldays", str(DAY)]:
            done = subprocess.run(command + step, cwd=self.directory, check=True, capture_output=True)
        return done.stdout


class TlsCluster(Cluster):
    """Three members with certificates, which ask their clients for certificates as well."""

    scheme = "https"

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.authority = Authority(self.directory / "certificates")
        self.authority.issue("server")
        self.authority.issue("client")
        path = self.authority.path
        self.extra += [
            f"--{prefix}{flag}={path(file)}"
            for prefix in ("", "peer-")
            for flag, file in (("cert-file", "server.pem"), ("key-file", "server.key"), ("trusted-ca-file", "ca.pem"))
        ] + ["--client-cert-auth", "--peer-client-cert-auth"]
        self.tls = ssl.create_default_context(cafile=path("ca.pem"))
        self.tls.load_cert_chain(path("client.pem"), path("client.key"))

    def open_channel(self, endpoint):
        ca, key, certificate = (pathlib.Path(self.authority.path(name)).read_bytes()
                                for name in ("ca.pem", "client.key", "client.pem"))
        return grpc.secure_channel(endpoint, grpc.ssl_channel_credentials(ca, key, certificate))

    @property
    def client_flags(self):
        # With these flags, etcdctl would use TLS for endpoints without a scheme.
        if self.members[0].client_url.startswith("http:"):
            return []
        return client_flags(self)


def client_flags(cluster, ca="ca", client="client"):
    path = cluster.authority.path
    return [f"--cacert={path(ca)}.pem", f"--cert={path(client)}.pem", f"--key={path(client)}.key"]


class AuthCluster(TlsCluster):
    """A cluster with TLS and auth. USER may read and write the keys that begin with app/. The user root
    has a certificate instead of a password. The certificate client.pem belongs to no user."""

    def __init__(self, program, extra=(), **options):
        super().__init__(program, extra=[CHEAP_PASSWORDS, *extra], **options)

    def start(self, *more, **changed):
        super().start(*more, **changed)
        self.authority.issue("root")
        self.run_as_root("role", "add", "root")
        self.run_as_root("role", "add", "app")
        self.run_as_root("role", "grant-permission", "app", "readwrite", "app/", "--prefix")
        self.run_as_root("user", "add", "root", "--no-password")
        self.run_as_root("user", "grant-role", "root", "root")
        self.run_as_root("user", "add", f"{USER}:{PASSWORD}")
        self.run_as_root("user", "grant-role", USER, "app")
        self.run_as_root("auth", "enable")
        # After a linearizable read, a member has applied all of the above.
        for member in self.members:
            self.run_as_root("get", "app/", endpoints=[member])

    def run_as_root(self, *arguments, **options):
        done = self.etcdctl(*client_flags(self, client="root"), *arguments, **options)
        assert done.returncode == 0, f"etcdctl {' '.join(arguments)}: {done.stderr}"
