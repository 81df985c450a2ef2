"""Puts known bugs into copies of the libraries, and requires that the tests find them."""

import pytest

from tests.system.clients import lost_replies_test
from tests.system.clients.direct import LossyCluster
from tests.system.clients.drivers import VARIANTS, Language, in_language
from tests.system.clients.live import outages_test
from tests.system.clients.planted import bugs_of, plant

BUGS = [(name, bug) for name in VARIANTS for bug in bugs_of(name)]
# The test that must find each bug, and a part of its complaint.
HUNTS = {"retry_without_session": (lost_replies_test.test_a_write_whose_reply_is_lost_takes_effect_once, "executions of"),
         "watch_resumes_late": (lost_replies_test.test_a_watch_resumes_without_a_gap, "revisions of the events"),
         "config_mixes_revisions": (outages_test.test_a_config_that_changes_between_pages_comes_from_one_revision,
                                    "fields of one version"),
         "resolver_forgets_outage": (outages_test.test_programs_outlast_killed_members, "keeps its instances")}


def test_planted_bugs_fit_the_source():
    for name, bug in BUGS:
        plant(name, bug)


@pytest.mark.cluster(make=LossyCluster)
@pytest.mark.parametrize("name, bug", [in_language(name, bug, slow=name != "python") for name, bug in BUGS])
def test_a_planted_bug_is_found(cluster, library, name, bug):
    library(name)  # This build downloads the dependencies, which the copies must not do side by side.
    hunt, complaint = HUNTS[bug]
    with Language(name, bug).build().start() as driver, pytest.raises(AssertionError, match=complaint):
        hunt(cluster, [driver])
