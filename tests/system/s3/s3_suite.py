"""Tests backups in S3 with real members, behind a proxy that checks each request and injects faults.

Usage: s3_suite.py [--store moto|seaweedfs] [--server PATH/TO/keeld] [--keelctl PATH/TO/keelctl] [--only NAME] [--slow]

The slow cases need SeaweedFS.
"""

import os
import sys

from tests.system.backup import calls

calls.KEELCTL = os.path.abspath(calls.KEELCTL)  # the cases run it in their own directories

# Each of these modules adds its cases to the suite. The longest come first.
from tests.support.suite import option
from tests.system.s3.s3_cluster import SUITE, S3Cluster
from tests.system.s3.s3_servers import Moto, SeaweedFs

if __name__ == "__main__":
    STORE = option("--store", "seaweedfs" if "--slow" in sys.argv else "moto")
    with {"moto": Moto, "seaweedfs": SeaweedFs}[STORE]() as S3Cluster.store:
        SUITE.main("etcdctl", "unshare")
