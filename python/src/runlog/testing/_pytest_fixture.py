"""The fixture for pytest. It is not async, so it works with each plugin for async tests, and without one."""

from collections.abc import Iterator

import pytest

from ._test_cluster import TestCluster


@pytest.fixture
def runlog_cluster() -> Iterator[TestCluster]:
    """Yields a cluster that only this test uses."""
    with TestCluster() as cluster:
        yield cluster
