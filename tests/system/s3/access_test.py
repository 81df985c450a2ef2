"""Cases about the way to the bucket: credentials, certificates, addressing, and the errors of wrong settings."""

import contextlib
import http.server
import itertools
import json
import pathlib
import ssl
import time
import urllib.parse

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.support.ports import free_ports
from tests.support.tls_cluster import Authority
from tests.system.backup.calls import wait_until_archived
from tests.system.s3.fault_proxy import WRONG_SECRET, LoopbackServer
from tests.system.s3.s3_cluster import QUICK, S3Cluster, await_log, await_more, await_refusal, variables_of
from tests.system.s3.s3_servers import BUCKET, REGION

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]

NO_KEY = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
ROLE = "arn:aws:iam::123456789012:role/keel"
ROLES_PATH = "/latest/meta-data/iam/security-credentials/"
NAMES = itertools.count()


class CredentialService(LoopbackServer):
    """Stands in for STS, the endpoint of a container and the metadata service. Each wants `token`."""

    def __init__(self, proxy):
        self.proxy = proxy
        self.token = proxy.add_user().token  # so it counts as a secret
        self.lifetime_s = 3600
        self.requests = 0
        self.issued = []
        super().__init__(CredentialHandler)

    def issue(self, token_name):
        self.issued.append(user := self.proxy.add_user())
        return {"AccessKeyId": user.access_key, "SecretAccessKey": user.secret_key, token_name: user.token,
                "Expiration": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.lifetime_s))}


class CredentialHandler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def answer(self):
        service, request = self.server, (self.command, self.path)
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers.get("content-length", 0))).decode()))
        if request == ("POST", "/") and form.items() >= {
                "Action": "AssumeRoleWithWebIdentity", "RoleArn": ROLE, "WebIdentityToken": service.token}.items():
            fields = "".join(f"<{name}>{value}</{name}>" for name, value in service.issue("SessionToken").items())
            return ("<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>" + fields +
                    "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")
        if request == ("GET", "/container") and self.headers["authorization"] == service.token:
            return json.dumps(service.issue("Token"))
        if request == ("PUT", "/latest/api/token") and self.headers["x-aws-ec2-metadata-token-ttl-seconds"]:
            return service.token
        if self.headers["x-aws-ec2-metadata-token"] != service.token:
            return None
        return "keel" if request == ("GET", ROLES_PATH) else request == ("GET", ROLES_PATH + "keel") and json.dumps(service.issue("Token"))

    def serve(self):
        self.server.requests += 1
        text = self.answer()
        self.send_response(200 if text else 403)
        self.end_headers()
        self.wfile.write((text or f"want {self.server.token}").encode())

    do_GET = do_PUT = do_POST = serve


def write_file(cluster, name, text):
    """Replaces the file in one step, as Kubernetes does with a secret."""
    path = cluster.directory / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_suffix(".new").write_text(text, encoding="utf-8")
    path.with_suffix(".new").rename(path)
    return str(path)


def profile_of(user, name):
    return f"[{name}]\naws_access_key_id = {user.access_key}\naws_secret_access_key = {user.secret_key}\n"


def save(cluster, variables):
    """Saves a snapshot and reads it. Returns the last request."""
    address = f"{cluster.folder}/{next(NAMES)}.keel"
    cluster.succeeds("snapshot", "save", address, variables=variables)
    cluster.succeeds("snapshot", "verify", address, variables=variables)
    return cluster.proxy.requests[-1]


def check_error(cluster, variables, *words, folder=None):
    """A command that writes and one that reads must each fail with one line that has these words."""
    folder = folder or cluster.folder
    for command in (("snapshot", "save", f"{folder}/never.keel"), ("archive", "status", folder)):
        error = cluster.fails(*command, variables=variables)
        assert len(error.splitlines()) == 1, f"lines in {error}"
        for word in words:
            assert word in error


@pytest.mark.cluster(nodes=1, archives=False)
def test_credentials_come_from_variables_files_and_commands(cluster):
    proxy = cluster.proxy
    temporary, usual, chosen, made = proxy.add_user(), proxy.add_user(False), proxy.add_user(False), proxy.add_user()
    assert save(cluster, variables_of(temporary)).key_id == temporary.access_key, "the key of the variables"
    output = write_file(cluster, "made.json", json.dumps(
        {"Version": 1, "AccessKeyId": made.access_key, "SecretAccessKey": made.secret_key, "SessionToken": made.token}))
    write_file(cluster, "home/.aws/credentials", profile_of(usual, "default") + profile_of(chosen, "backup"))
    write_file(cluster, "home/.aws/config", f"""[default]\nregion = {REGION}
[profile backup]\nregion = {REGION}\nendpoint_url = {proxy.url}
[profile command]\nregion = {REGION}\ncredential_process = cat {output}
[profile broken]\nregion = {REGION}\ncredential_process = cat {output}; cat {output} >&2; false\n""")
    files = NO_KEY | {"HOME": cluster.directory / "home", "AWS_REGION": None}
    for profile, user in ((None, usual), ("backup", chosen), ("command", made)):
        assert save(cluster, files | {"AWS_PROFILE": profile}).key_id == user.access_key, f"the key of the profile {profile}"
    check_error(cluster, files | {"AWS_PROFILE": "broken"}, "credential_process")
    check_error(cluster, files | {"AWS_PROFILE": "typo"}, "typo", "AWS_PROFILE")


@pytest.mark.cluster(nodes=1, archives=False)
def test_credentials_come_from_the_role_of_a_pod_or_machine(cluster):
    with contextlib.closing(CredentialService(cluster.proxy)) as service:
        metadata = NO_KEY | {"AWS_EC2_METADATA_SERVICE_ENDPOINT": service.url}
        check_error(cluster, NO_KEY, "there are no credentials", "AWS_EC2_METADATA_DISABLED=false")
        check_error(cluster, metadata | {"AWS_EC2_METADATA_DISABLED": "true"}, "there are no credentials")
        save(cluster, {"AWS_EC2_METADATA_SERVICE_ENDPOINT": service.url})
        assert service.requests == 0, "requests to the metadata service"
        token = write_file(cluster, "token", service.token + "\n")
        roles = (NO_KEY | {"AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": ROLE, "AWS_ENDPOINT_URL_STS": service.url},
                 NO_KEY | {"AWS_CONTAINER_CREDENTIALS_FULL_URI": service.url + "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token})
        for variables in (*roles, metadata):
            issued = len(service.issued)
            assert save(cluster, variables).key_id in [user.access_key for user in service.issued[issued:]], f"a new key with {variables}"
        write_file(cluster, "token", "wrong")
        for variables in roles:
            check_error(cluster, variables, "HTTP 403", "check the role and its token")


def start_without_key(cluster, **variables):
    cluster.environment = {name: value for name, value in cluster.environment.items() if name not in NO_KEY} | variables
    cluster.start()


def check_that_the_archive_never_failed(cluster):
    member = cluster.members[0]
    cluster.load.write(1)
    wait_until_archived(cluster)
    assert member.metric("keel_archive_failures_total") == 0, "failures of the archive"
    # The cluster searches these texts for secrets.
    cluster.outputs += [member.fetch("/metrics")[1], cluster.keelctl("status", "--debug").stderr, cluster.keelctl("doctor").stdout,
                        pathlib.Path(f"/proc/{member.process.pid}/cmdline").read_text(encoding="utf-8")]


@pytest.mark.cluster(nodes=1, starts=False, extra=QUICK)
def test_a_member_renews_the_credentials_of_its_role(cluster):
    proxy = cluster.proxy
    with contextlib.closing(CredentialService(proxy)) as service:
        service.lifetime_s = 2
        start_without_key(cluster, AWS_EC2_METADATA_SERVICE_ENDPOINT=service.url)
        with cluster.load.running():
            # The proxy still accepts the old keys, so only their expiration makes the member renew them.
            wait_for("the member has used three keys", lambda: len({one.key_id for one in proxy.done("put", "segment")}) >= 3)
            service.lifetime_s = 3600
            issued = len(service.issued)
            wait_for("it has a lasting key", lambda: len(service.issued) > issued)
            proxy.expired.update(user.access_key for user in service.issued)
            await_more(cluster, 3)
        check_that_the_archive_never_failed(cluster)


@pytest.mark.cluster(nodes=1, starts=False, extra=QUICK)
def test_a_member_reads_a_rotated_key_from_its_file(cluster):
    old, new = cluster.proxy.add_user(False), cluster.proxy.add_user(False)
    start_without_key(cluster, AWS_SHARED_CREDENTIALS_FILE=write_file(cluster, "credentials", profile_of(old, "default")))
    wait_until_archived(cluster)
    write_file(cluster, "credentials", profile_of(new, "default"))
    cluster.proxy.expired.add(old.access_key)
    check_that_the_archive_never_failed(cluster)
    assert cluster.proxy.done("put", "segment")[-1].key_id == new.access_key, "the key of the last segment"


@pytest.mark.cluster(nodes=1, archives=False)
def test_a_private_ca_and_host_style_can_be_set(cluster):
    """libcurl takes each name that ends in .localhost for the loopback interface."""
    proxy, authority = cluster.proxy, Authority(cluster.directory / "certificates")
    proxy.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    proxy.tls.load_cert_chain(*authority.issue("s3", hosts=f"DNS:localhost,DNS:{BUCKET}.s3.localhost"))
    path_style = {"AWS_ENDPOINT_URL": f"https://localhost:{proxy.port}", "AWS_CA_BUNDLE": authority.path("ca.pem")}
    assert save(cluster, path_style).target.startswith(f"/{BUCKET}/"), "the path names the bucket"
    host_style = path_style | {"AWS_ENDPOINT_URL": f"https://s3.localhost:{proxy.port}", "AWS_S3_ADDRESSING_STYLE": "virtual"}
    assert save(cluster, host_style).headers["host"] == f"{BUCKET}.s3.localhost:{proxy.port}", "the host"
    check_error(cluster, path_style | {"AWS_CA_BUNDLE": None}, "is not trusted", "AWS_CA_BUNDLE")
    check_error(cluster, path_style | {"AWS_ENDPOINT_URL": f"https://127.0.0.1:{proxy.port}"}, "is for another name")
    check_error(cluster, path_style | {"AWS_CA_BUNDLE": "missing.pem"}, "cannot be read", "AWS_CA_BUNDLE")


def check_wrong_bucket_and_key(cluster, variables):
    check_error(cluster, variables, "the bucket typo does not exist", "correct its name", folder="s3://typo/keel")
    check_error(cluster, variables | {"AWS_ACCESS_KEY_ID": "AKIATYPO"}, "the access key id is wrong", "AWS_ACCESS_KEY_ID")
    check_error(cluster, variables | {"AWS_SECRET_ACCESS_KEY": WRONG_SECRET}, "the secret access key is wrong", "AWS_SECRET_ACCESS_KEY")


@pytest.mark.cluster(nodes=1, archives=False)
def test_each_wrong_setting_has_one_clear_error(cluster):
    check_wrong_bucket_and_key(cluster, {})
    check_error(cluster, {"AWS_REGION": None}, "not in the region us-east-1", f"set AWS_REGION to {REGION}")
    check_error(cluster, {"AWS_ENDPOINT_URL": cluster.proxy.url.replace("//", f"//user:{WRONG_SECRET}@")}, "invalid endpoint")
    check_error(cluster, {}, "s3://BUCKET/PREFIX", folder="gs://backups/keel")
    user = cluster.proxy.add_user()
    cluster.proxy.expired.add(user.access_key)
    check_error(cluster, variables_of(user), "have expired", "renew")
    cluster.proxy.clock_offset_s = 3600
    check_error(cluster, {}, "the clock of this machine shows", "but the server's shows", "set the clock")


@pytest.mark.slow
@pytest.mark.cluster(nodes=1, archives=False)
def test_the_server_itself_checks_signatures(cluster):
    direct = {"AWS_ENDPOINT_URL": cluster.store.url}
    cluster.succeeds("snapshot", "save", f"{cluster.folder}/direct.keel", variables=direct)
    check_wrong_bucket_and_key(cluster, direct)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_wrong_endpoint_has_one_clear_error(cluster):
    url = f"http://127.0.0.1:{free_ports(1)[0]}"
    error = cluster.fails("archive", "status", cluster.archive, variables={"AWS_ENDPOINT_URL": url})
    assert len(error.splitlines()) == 1 and url in error and "AWS_ENDPOINT_URL" in error, error


@pytest.mark.cluster(starts=False, archives=False)
def test_each_member_reports_an_archive_that_it_cannot_use(cluster):
    first = cluster.members[0]
    for address in ("gs://backups/keel", "s3://", "s3:/backups", "s3://backups//keel", f"s3://AKIA:{WRONG_SECRET}@backups/keel"):
        first.log_path.write_text("", encoding="ascii")
        first.start(f"--archive={address}")
        cluster.outputs.append(log := await_refusal(first))
        assert "--archive" in log and "s3://BUCKET/PREFIX" in log, f"{address}: {log}"
    cluster.start("--archive=s3://typo/keel")
    for member in cluster.members:
        # SeaweedFS answers an upload into a missing bucket with AccessDenied.
        line = await_log(member, "archive_failed")
        assert "the bucket typo does not exist" in line or "check the name of the bucket" in line, line
        wait_for("the metric shows that", lambda: member.metric("keel_archive_unwritable") == 1)
    cluster.load.write(5)
