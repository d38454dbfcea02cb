"""The mock of the providers, which the tests of the JavaScript package use, too."""

import subprocess
from collections.abc import AsyncIterator, Iterator

import pytest
from libraries import Providers

from cluster import REPOSITORY


@pytest.fixture(scope="session")
def mock_url() -> Iterator[str]:
    command = ["node", REPOSITORY / "conformance/models/mock.js"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as mock:
        yield mock.stdout.readline().strip()  # it ends when its input closes


@pytest.fixture(autouse=True)
def _no_telemetry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DO_NOT_TRACK", "1")  # Pydantic AI would look for a newer release


@pytest.fixture
async def providers(mock_url: str) -> AsyncIterator[Providers]:
    yield (providers := Providers(mock_url))
    await providers.close()
