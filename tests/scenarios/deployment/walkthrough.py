"""The tutorial, steps 2 to 12, with processes (support/tutorial.py)."""

import pytest

from support.cluster import Cluster
from support.tutorial import walk

pytestmark = pytest.mark.long_form(5, node_timeout_ms=15000, keys=100_000)
SETTINGS = {
    "node_timeout_ms": 5000,
    "keys": 3000,
    "reshard": True,  # False ends before step 10
    "first_port": None,  # ports from here on, as the tutorial's 6381 (default: free ones)
}


@pytest.mark.release
def test_walkthrough(options):
    walk(Cluster(options.server, 6, options.node_timeout_ms, options.first_port), options.keys, options.reshard)
