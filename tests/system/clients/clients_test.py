"""Runs the same scenarios with the client libraries of all languages (README.md).

Usage: clients_suite.py [--server PATH/TO/keeld] [--languages cpp,python,go,java] [--etcd PATH] [--only NAME]
                        [--slow] [--outage-s SECONDS]

keel-sandbox, keel-check and client_driver must be beside the server. --slow opens 1,000 clients instead of 60, runs the
libraries' lint, the slow link, a restore and the three applications, and plants the bugs in all languages instead of only
in Python. --outage-s says how long the applications must serve without a cluster."""

import contextlib
import functools
import os
import pathlib
import re
import subprocess
import sys

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, Cluster
from tests.support.sandbox import Sandbox
from tests.support.settings import program_path
from tests.support.suite import equal, option
from tests.support.tls_cluster import AuthCluster, TlsCluster
from tests.system.clients import abilities, lost_replies, page_programs, security, slow_link, values
from tests.system.clients.direct import Gateway, LossyCluster
from tests.system.clients.drivers import VARIANTS, Language, for_each, run_all
from tests.system.clients.live import applications, caches, configs, outages, releases, services
from tests.system.clients.planted import bugs_of, plant
from tests.system.clients.workload import Workload

ETCD = program_path("etcd")
SERVER = program_path("keeld")
PROGRAMS = pathlib.Path(SERVER).resolve().parent
NAMES = option("--languages", ",".join(VARIANTS)).split(",")
OUTAGE_S = float(option("--outage-s", "15"))
LIVE = configs.SCENARIOS + releases.SCENARIOS + services.SCENARIOS + caches.SCENARIOS
ALL = []  # the running drivers
# The scenario that must find each planted bug, and a part of its complaint.
HUNTS = {"retry_without_session": (lost_replies.a_write_whose_reply_is_lost_takes_effect_once, "executions of"),
         "watch_resumes_late": (lost_replies.a_watch_resumes_without_a_gap, "revisions of the events"),
         "config_mixes_revisions": (outages.a_config_that_changes_between_pages_comes_from_one_revision, "fields of one version"),
         "resolver_forgets_outage": (outages.programs_outlast_killed_members, "keeps its instances")}


def complete_drivers():
    return [driver for driver in ALL if driver.is_complete]


def one_member(program):
    return Cluster(program, nodes=1)


def add_case(scenario, make, drivers=complete_drivers, **options):
    SUITE.case(functools.wraps(scenario)(lambda cluster: scenario(cluster, drivers())), make=make, **options)


def check_abilities(cluster, scenarios):
    gateway = Gateway(cluster.members[0].endpoint)

    def run(driver):
        with driver.connect(gateway.endpoint) as client:
            run_all({each.__name__: functools.partial(each, client, f"{driver.name}/{each.__name__}/", gateway)
                     for each in scenarios}, at_once=6)

    for_each(complete_drivers(), run)


@pytest.mark.cluster(make=one_member)
def test_every_ability_works(cluster):
    check_abilities(cluster, abilities.COMMON + abilities.KEEL_ONLY)


@pytest.mark.cluster(make=lambda _: one_member(ETCD))
def test_with_etcd_an_ability_works_or_fails_clearly(cluster):
    check_abilities(cluster, abilities.COMMON + abilities.ETCD_ONLY)


add_case(values.every_language_reads_the_values_of_every_other, one_member)


@pytest.mark.cluster(make=one_member)
def test_live_config_and_services_work(cluster):
    check_abilities(cluster, LIVE)


@pytest.mark.cluster(make=lambda _: one_member(ETCD))
def test_with_etcd_live_config_and_services_work(cluster):
    check_abilities(cluster, LIVE)


@pytest.mark.cluster(make=one_member)
def test_languages_share_values_locks_and_elections(cluster):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(driver.open(cluster.members[0].endpoint)) for driver in complete_drivers()]
        for writer, successor in zip(clients, clients[1:] + clients[:1]):
            for kind, value in abilities.TYPED_VALUES.items():
                writer.put_typed(key=kind, type=kind, value=value)
                for reader in clients:
                    assert reader.get_typed(key=kind, type=kind)["value"] == value, f"{reader.driver.name} reads {writer.driver.name}"
            for op, fields in (("lock", {"lock": "shared"}), ("campaign", {"election": "shared", "value": writer.driver.name})):
                with writer.create(op, ttl_s=abilities.LONG_TTL_S, **fields):
                    waiting = successor.begin(op, ttl_s=abilities.LONG_TTL_S, **fields)
                    wait_for("both are in the queue", lambda: len(writer.list(prefix=abilities.LOCKS)["kvs"]) == 2)
                    assert successor.leader(election="shared")["value"] == fields.get("value", "")
                    assert not waiting.future.done(), f"{successor.driver.name} waits for {writer.driver.name}"
                waiting.await_reply()
                waiting.close()


@pytest.mark.cluster(nodes=3, extra=[STEADY_LEADER])
def test_one_follower_is_enough_to_find_the_leader_and_the_others(cluster):
    leader, seed = cluster.leader(), cluster.follower()

    def count_writes(member):
        return sum(map(float, re.findall(r'^grpc_server_started_total{.*"(?:Put|Txn)".*} (\S+)$', member.fetch("/metrics")[1], re.M)))

    def writes_go_to_the_leader(client):
        before = count_writes(leader)
        for _ in range(5):
            client.put(key="k", value="v")
        return count_writes(leader) >= before + 5

    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.open(seed.endpoint)) for driver in complete_drivers()}
        for driver, client in clients.items():
            for _ in range(3):  # a client that takes the members in turn could be lucky once
                wait_for(f"{driver.name} sends its writes to the leader", lambda: writes_go_to_the_leader(client))
        seed.kill()
        for_each(clients, lambda driver: [equal(clients[driver].read("k"), "v") for _ in range(3)])


def survive(sandbox, drivers, faults):
    """All work must go on during each fault. Afterwards the history is compacted as far as all watches have come."""
    with Workload(drivers, list(sandbox.endpoints.values()), pause_s=0.1) as workload:
        workload.await_progress()
        for fault in faults:
            print(f"fault: {fault}: {sandbox.run(*fault.split())}".partition("\n")[0], flush=True)
            revision = workload.await_progress()
            sandbox.run("heal")
            Gateway(sandbox.endpoints["n1"]).compact(revision)
        workload.judge(PROGRAMS / "keel-check", sandbox.directory)


@pytest.mark.cluster(make=Sandbox)
def test_kills_and_partitions_cause_no_error_and_no_anomaly(sandbox):
    survive(sandbox, complete_drivers(), ["kill leader", "cut leader", "cut leader clients --one-way"])


@pytest.mark.cluster(make=Sandbox)
def test_silent_members_cause_no_error_and_no_anomaly(sandbox):
    survive(sandbox, complete_drivers(), ["freeze n1", "freeze n2", "freeze n3"])


@pytest.mark.slow
@pytest.mark.cluster(make=Sandbox)
def test_with_the_dial_option_kills_cause_no_error_and_no_anomaly(sandbox):
    survive(sandbox, ALL, ["kill leader", "kill follower", "restart leader"])


@pytest.mark.slow
@pytest.mark.cluster(make=contextlib.nullcontext)
def test_large_values_pass_a_slow_link(_):
    def transfer(driver):
        with slow_link.DistantCluster(SERVER) as cluster:
            slow_link.transfer_large_values(cluster, driver)

    for_each(complete_drivers(), transfer)


add_case(lost_replies.a_write_whose_reply_is_lost_takes_effect_once, LossyCluster, drivers=lambda: ALL)
add_case(lost_replies.without_sessions_a_write_is_not_repeated, lambda _: LossyCluster(ETCD), drivers=lambda: ALL)
add_case(lost_replies.a_watch_resumes_without_a_gap, LossyCluster)
add_case(lost_replies.a_watch_reports_events_that_were_compacted, LossyCluster)
add_case(lost_replies.a_timeout_says_whether_something_may_be_written, LossyCluster, beside=True)
add_case(lost_replies.a_lease_that_cannot_be_renewed_counts_as_lost, LossyCluster, beside=True)
add_case(lost_replies.a_holder_notices_a_deletion_that_was_compacted, LossyCluster)
add_case(lost_replies.a_release_during_an_outage_never_says_that_nothing_was_written, LossyCluster, beside=True)
add_case(security.a_lock_names_the_permission_that_it_needs, AuthCluster, nodes=1)
add_case(security.a_wrong_endpoint_fails_early_and_is_named, contextlib.nullcontext)
add_case(security.a_wrong_certificate_or_password_fails_early_and_is_named, AuthCluster, nodes=1)
add_case(security.the_certificate_must_name_the_host, TlsCluster, nodes=1)
add_case(security.without_endpoints_the_variables_of_keelctl_apply, AuthCluster, nodes=1)
add_case(security.a_login_renews_itself, AuthCluster, nodes=1, extra=[f"--auth-token-ttl={security.TOKEN_TTL_S}"], beside=True)
add_case(security.new_certificates_need_no_restart, TlsCluster, nodes=1)
add_case(services.an_instance_has_its_variables_and_disappears_with_its_process, LossyCluster, beside=True)
add_case(caches.an_instance_needs_only_the_permission_for_its_prefix, Cluster, nodes=1, extra=[CHEAP_PASSWORDS])
add_case(caches.a_refused_certificate_does_not_lead_to_the_cache, TlsCluster, nodes=1)
add_case(outages.a_config_that_changes_between_pages_comes_from_one_revision, LossyCluster)
add_case(outages.versions_stay_whole_and_in_order_during_releases_and_a_failover, Cluster, extra=[STEADY_LEADER])
add_case(outages.a_start_without_a_cache_outlasts_a_stall, LossyCluster)
add_case(outages.changes_that_were_compacted_meanwhile_arrive, LossyCluster, beside=True)
add_case(outages.a_resolver_notices_another_cluster_with_a_higher_revision, LossyCluster, beside=True)
add_case(outages.programs_outlast_killed_members, Cluster, extra=[STEADY_LEADER], beside=True)
add_case(outages.programs_outlast_frozen_members, Cluster, extra=[STEADY_LEADER], beside=True)
add_case(outages.programs_outlast_a_lost_quorum, Cluster, extra=[STEADY_LEADER], beside=True)
add_case(outages.programs_follow_a_restore_to_an_older_revision, Cluster, nodes=1, slow=True, beside=True)


def three_applications_serve_through_an_outage(cluster):
    languages = [Language(name, PROGRAMS) for name in applications.SERVICES]
    for language in languages:
        language.run("build-app")
    applications.serve_through_an_outage(cluster, languages, PROGRAMS / "keelctl", OUTAGE_S)


if set(applications.SERVICES) <= set(NAMES):
    SUITE.case(three_applications_serve_through_an_outage, extra=[STEADY_LEADER], slow=True, beside=True)


def java_does_the_tls_handshake_on_the_thread_that_times_it(cluster):
    """On a thread of gRPC, the slow first handshake of a busy JVM would look like a silent member."""
    with Language("java", PROGRAMS).start() as driver:
        driver.connect(cluster.members[0].endpoint, **security.tls_files(cluster.authority))
        threads = subprocess.check_output(["jcmd", str(driver.process.pid), "Thread.print"], text=True)
    assert "keel-io" in threads
    assert "grpc-default-executor" not in threads, "gRPC has needed no thread of its own"


if "java" in NAMES:
    SUITE.case(java_does_the_tls_handshake_on_the_thread_that_times_it, make=TlsCluster, nodes=1)


def check_leaks(cluster, count):
    """Each client writes, watches and holds a lease. Every other one is closed while its watch is open.
    The first ones also have a config, a registration and a resolver."""
    def use_live_objects(client, closes):
        handles = [client.create("load_config", name="config", prefix="idle/", allow_empty=True),
                   client.create("register", name="registration", service=client.driver.name, address=services.A),
                   client.create("resolve", name="resolver", service="idle")]
        if closes or client.driver.name == "cpp":  # in C++ they must not outlive their client
            for handle in handles:
                handle.close()

    def use_clients(driver, how_many):
        for number in range(how_many):
            with driver.open(cluster.members[0].endpoint, name="client") as client:
                client.put(key="k", value="v")
                if driver.is_complete:
                    watch = client.create("watch", name="watch", key="idle")
                    client.create("lease", name="lease", ttl_s=abilities.LONG_TTL_S).close()
                    if number < 40:
                        use_live_objects(client, closes=number % 2)
                    if number % 2:
                        watch.close()

    def count_resources(driver):
        files, threads = (len(os.listdir(f"/proc/{driver.process.pid}/{folder}")) for folder in ("fd", "task"))
        return {"files": files, "threads": threads, "tasks": driver.call("census")["tasks"]}

    def measure(shared):
        with shared.language.start(shared.name) as driver:
            use_clients(driver, 16)
            before = count_resources(driver)
            use_clients(driver, count)
            with contextlib.suppress(AssertionError):
                # Runtimes start some threads of their own at any time.
                wait_for("resources are freed", lambda: all(now <= before[name] + 12 for name, now in count_resources(driver).items()))
                print(f"{driver.name}: {before} before {count} clients, {count_resources(driver)} afterwards", flush=True)
                return
            raise AssertionError(f"{before} before {count} clients, but {count_resources(driver)} afterwards")

    for_each(ALL, measure)


@pytest.mark.cluster(make=one_member)
def test_closed_clients_leave_nothing_behind(cluster):
    check_leaks(cluster, 60)


@pytest.mark.slow
@pytest.mark.cluster(make=one_member)
def test_a_thousand_closed_clients_leave_nothing_behind(cluster):
    check_leaks(cluster, 1000)


def hunt_bugs(names):
    def hunt(name, bug):
        scenario, complaint = HUNTS[bug]
        with builds[name, bug].start() as driver, LossyCluster(SERVER) as cluster:
            try:
                scenario(cluster, [driver])
            except AssertionError as error:
                assert complaint in str(error)
                print(f"As expected, that failure has found the planted bug {bug} in {name}.", flush=True)
                return
        raise AssertionError("the scenario passes in spite of the bug")

    builds = run_all({(name, bug): Language(name, PROGRAMS, bug).build for name in names for bug in bugs_of(name)}, at_once=2)
    run_all({f"{name}: {bug}": functools.partial(hunt, name, bug) for name, bug in builds}, at_once=4)


@pytest.mark.cluster(make=contextlib.nullcontext)
def test_planted_bugs_fit_the_source_and_are_found_in_python(_):
    for name in NAMES:
        for bug in bugs_of(name):
            plant(name, bug)
    hunt_bugs({"python"} & set(NAMES))


@pytest.mark.slow
@pytest.mark.cluster(make=contextlib.nullcontext)
def test_planted_bugs_are_found_in_the_compiled_languages(_):
    hunt_bugs([name for name in NAMES if name != "python"])


SUITE.case(page_programs.every_example_is_shown_in_all_languages, make=contextlib.nullcontext)


@pytest.mark.cluster(make=one_member)
def test_the_examples_print_what_their_pages_show(cluster):
    for name in NAMES:
        if name != "cpp":
            page_programs.run_programs(Language(name, PROGRAMS), cluster.members[0].endpoint)


def run_task(task):
    """The tests and the lint of libkeel are those of all C++."""
    run_all({name: functools.partial(Language(name, PROGRAMS).run, task) for name in NAMES if name != "cpp"}, at_once=1)


@pytest.mark.cluster(make=contextlib.nullcontext)
def test_unit_tests_pass_and_generated_code_is_current(_):
    run_task("check")


@pytest.mark.slow
@pytest.mark.cluster(make=contextlib.nullcontext)
def test_lint_passes_and_the_libraries_install(_):
    run_task("lint")


def warm_up():
    """On a busy machine a JVM needs seconds to load gRPC, which must not count against the short timeouts of some cases."""
    def write(driver):
        with driver.open(cluster.members[0].endpoint) as client:
            client.put(key="k", value="v")

    with one_member(SERVER) as cluster:
        for_each(ALL, write)


def main():
    if unknown := set(NAMES) - set(VARIANTS):
        sys.exit(f"unknown language {min(unknown)}: choose from {', '.join(VARIANTS)}")
    sys.argv += ["--server", SERVER]
    languages = run_all({name: Language(name, PROGRAMS).build for name in NAMES}, at_once=2)
    with contextlib.ExitStack() as stack:
        ALL.extend(stack.enter_context(languages[name].start(variant)) for name in NAMES for variant in VARIANTS[name])
        warm_up()
        SUITE.main("etcdctl", "openssl")


if __name__ == "__main__":
    main()
