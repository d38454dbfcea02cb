"""The fixtures of all tests. RUNLOG_BINARY names the runlog program; without it, the program is built."""

import asyncio
import json
import os
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

import neighbours
import runlog
from billing_provider import PRICE_FILE
from cluster import REPOSITORY, Cluster
from last_release import LastRelease
from stage import Stage

neighbours.start("before")


@pytest.fixture(scope="session", autouse=True)
def _late_neighbour() -> None:
    neighbours.start("after")


@pytest.fixture(scope="session")
def binary(tmp_path_factory: pytest.TempPathFactory) -> str:
    if named := os.environ.get("RUNLOG_BINARY"):
        return named
    path = str(tmp_path_factory.mktemp("bin") / "runlog")
    subprocess.run(["go", "build", "-o", path, "./cmd/runlog"], cwd=REPOSITORY, check=True)
    return path


@pytest.fixture(scope="session")
def cluster(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(binary, tmp_path_factory.mktemp("cluster")) as started:
        yield started


@pytest.fixture(scope="session")
def secure_cluster(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(binary, tmp_path_factory.mktemp("secure"), secure=True) as started:
        yield started


@pytest.fixture(scope="session")
def priced_cluster(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A node with the prices of `billing_provider.py`."""
    folder = tmp_path_factory.mktemp("priced")
    (folder / "prices.json").write_text(json.dumps(PRICE_FILE))
    with Cluster(binary, folder, size=1, flags=[f"--prices={folder}/prices.json"]) as started:
        yield started


@pytest.fixture(scope="session")
def mock_url() -> Iterator[str]:
    """The mock of the providers, which the tests of the JavaScript package use, too."""
    command = ["node", REPOSITORY / "test/models/mock.js"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as mock:
        yield mock.stdout.readline().strip()  # it ends when its input closes


@pytest.fixture
def kit(binary: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets runlog.testing find the program."""
    monkeypatch.setenv("RUNLOG_BINARY", binary)


@pytest.fixture(autouse=True)
def _ledger(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ledger").touch()
    monkeypatch.setenv("LEDGER", str(tmp_path / "ledger"))


@pytest.fixture
async def test_over(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[asyncio.Event]:
    """Ends the functions that ignore cancels. Until then, hosts give them up without waiting long."""
    monkeypatch.setattr("runlog._lease._held_run._CLEANUP_TIME", 0.05)
    yield (over := asyncio.Event())
    over.set()
    await asyncio.sleep(0)


@pytest.fixture
async def log(cluster: Cluster) -> AsyncIterator[runlog.Client]:
    async with runlog.Client(cluster.urls, takeover=600) as client:
        yield client


@pytest.fixture
def stage(cluster: Cluster, log: runlog.Client) -> Iterator[Stage]:
    stage = Stage(cluster, log)
    yield stage
    stage.close()


@pytest.fixture
def last_release(stage: Stage, tmp_path: Path) -> LastRelease:
    return LastRelease(stage, tmp_path / "last release")


@pytest.fixture
async def own_stage(binary: str, tmp_path: Path) -> AsyncIterator[Stage]:
    """A stage with a node of its own, for a test whose runs have fixed ids."""
    with Cluster(binary, tmp_path, size=1) as cluster:
        async with runlog.Client(cluster.urls, takeover=600) as client:
            yield (stage := Stage(cluster, client))
            stage.close()


@pytest.fixture
async def secure_stage(secure_cluster: Cluster) -> AsyncIterator[Stage]:
    async with runlog.Client([], access=secure_cluster.operator, takeover=600) as client:
        stage = Stage(secure_cluster, client)
        yield stage
        stage.close()


@pytest.fixture
def warned(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> pytest.LogCaptureFixture:
    """The log of a process that has not warned of anything yet."""
    monkeypatch.setattr("runlog._warnings._warned", set())
    return caplog


@pytest.fixture(autouse=True)
def _unknown_agents(monkeypatch: pytest.MonkeyPatch) -> None:
    """The agents of different tests have the same name, and a process remembers which of them use `run.messages`."""
    monkeypatch.setattr("runlog._deferred_branch._uses_messages", {})
