"""The tests of graphs kill hosts, but no nodes. So one node is enough, and it needs less time."""

from collections.abc import Iterator

import pytest

from cluster import Cluster

pytest.register_assert_rewrite("comparison")


@pytest.fixture(scope="session")
def cluster(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(binary, tmp_path_factory.mktemp("node"), size=1) as started:
        yield started
