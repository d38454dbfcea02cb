"""The error for files above a limit names the largest one."""

from typing import Any

import pytest

import runlog
from runlog._cluster._nodes import Nodes
from stage import Stage


def with_files(*parts: dict[str, Any]) -> dict[str, Any]:
    return {"messages": [{"id": "m", "role": "user", "content": [{"type": "text", "text": "Read"}, *parts]}]}


async def test_files_above_the_limit(stage: Stage) -> None:
    pdf = {"type": "document", "source": {"type": "data", "value": "A" * 16_000_000}, "metadata": {"filename": "a.pdf"}}
    photo = {"type": "binary", "url": "data:image/png;base64," + "A" * 4_000_000}
    with pytest.raises(runlog.RunlogError, match=r'"a\.pdf" has 12\.0 MB, and all 2 have 15\.0 MB, but') as raised:
        await stage.log.ask(with_files(photo, pdf))
    assert raised.value.code == "too_large"


async def test_a_file_above_the_limit_of_a_proxy(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(*_request: Any, **_options: Any) -> None:
        raise runlog.RunlogError("too_large", "a proxy rejected the request as too large")

    monkeypatch.setattr(Nodes, "send", refuse)
    with pytest.raises(runlog.RunlogError, match=r'proxy .*"image/png" has 30 kB'):
        await stage.log.ask(with_files({"type": "binary", "data": "A" * 40_000, "mimeType": "image/png"}))
