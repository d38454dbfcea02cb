"""The tests of graphs kill hosts, but no nodes. So one node is enough, and it needs less time."""

import os
from collections.abc import Iterator

import pytest
from channel_kinds import use_channel
from whole_states import write_whole_states

from cluster import Cluster

pytest.register_assert_rewrite("comparison")


@pytest.fixture(scope="session")
def cluster(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(binary, tmp_path_factory.mktemp("node"), size=1) as started:
        yield started


@pytest.fixture(autouse=True)
def _channel(monkeypatch: pytest.MonkeyPatch) -> None:
    """RUNLOG_CHANNEL=delta or RUNLOG_CHANNEL=transcript runs all tests with that channel for messages."""
    use_channel(os.environ.get("RUNLOG_CHANNEL", "plain"), monkeypatch)


@pytest.fixture(autouse=True)
def _whole_states(monkeypatch: pytest.MonkeyPatch) -> None:
    """RUNLOG_WHOLE_STATES=1 runs all tests with a whole state in each turn."""
    write_whole_states(monkeypatch, every=int(os.environ.get("RUNLOG_WHOLE_STATES", "0")))
