import os

import pytest

os.environ["PYDANTIC_AI_NO_BANNER"] = "1"


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"
