"""A graph does not repeat an effect in silence."""

from typing import Any

import pytest
from graphs import chat, runs, sequence, tool_node
from langchain_core.tools import tool
from langgraph.types import RetryPolicy

import ledger
from stage import Stage


@pytest.mark.parametrize("result", [("sent", object()), ("x" * (17 << 20), None)], ids=["artifact", "size"])
async def test_no_retry_repeats_a_tool_whose_result_cannot_be_stored(stage: Stage, result: Any) -> None:
    @tool(response_format="content_and_artifact")
    async def send() -> Any:
        """Sends a mail."""
        ledger.note("mail")
        return result

    def outage(_: object) -> None:
        ledger.note("outage")
        assert len(ledger.entries("outage")) > 1

    policy = RetryPolicy(initial_interval=0, jitter=False, retry_on=Exception)
    agent = runs(sequence(chat(tools=tool_node([send]), retry_policy=policy), outage))
    first = (await stage.turn(agent, "!send", "failed")).run_id
    await stage.take(agent, await stage.log.retry(first))
    assert ledger.entries("mail") == ["mail"]
    assert "its result could not be stored" in (await stage.contents("tool"))[0]
    assert "result_not_stored" in [record.get("code") for record in stage.cluster.step_records(first)]
