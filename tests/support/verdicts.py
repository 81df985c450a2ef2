"""Recognises the verdict of keelctl on a cluster that has no fault.

The disk and the network of a busy machine may really be slow. Tests of other things must accept these two warnings."""

import re

SLOW_MACHINE = ("slow-disk", "slow-network")
# A regular expression for the verdict of `keelctl status`.
HEALTHY = rf"cluster [0-9a-f]+  (healthy|attention\n(({'|'.join(SLOW_MACHINE)})(, )?)+: )"


def check_healthy(status):
    if not re.search(HEALTHY, status):
        raise AssertionError(f"the cluster is not healthy:\n{status}")
