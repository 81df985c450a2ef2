"""Tests a cluster with a pinned release of the Node client `etcd3`, through the program node/suite.js."""

import pathlib

from tests.support.browser import node_command
from tests.support.settings import BUILD
from tests.system.conformance.programs import WITH_AND_WITHOUT_AUTH, run_cases

SOURCES = pathlib.Path(__file__).with_name("node")


@WITH_AND_WITHOUT_AUTH
def test_the_cases_of_the_node_client_pass(cluster):
    run_cases(node_command(BUILD / "conformance/node", SOURCES / "package.json", SOURCES / "suite.js"), cluster)
