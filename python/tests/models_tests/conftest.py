"""The SDKs of the providers, with the mock behind them."""

from collections.abc import AsyncIterator

import pytest
from libraries import Providers


@pytest.fixture(autouse=True)
def _no_telemetry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DO_NOT_TRACK", "1")  # Pydantic AI would look for a newer release


@pytest.fixture
async def providers(mock_url: str) -> AsyncIterator[Providers]:
    yield (providers := Providers(mock_url))
    await providers.close()
