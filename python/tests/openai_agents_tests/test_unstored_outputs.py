"""A tool that has returned has had its effect."""

from typing import Any

import assistant
import pytest
from agents import function_tool

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import Stage


class Unprintable:
    def __str__(self) -> str:
        raise RuntimeError("the session is closed")


@pytest.mark.parametrize("output", [Unprintable(), "x" * (17 << 20)], ids=type)
async def test_no_retry_repeats_a_tool_whose_output_cannot_be_stored(stage: Stage, output: Any) -> None:
    @function_tool
    async def send() -> Any:
        ledger.note("mail")
        return output

    async def agent(run: runlog.Run) -> Any:
        return await invoke(run, assistant.assistant(tools=[send]))

    first = await stage.turn(agent, "!send", "failed")
    await stage.take(agent, await stage.log.retry(first.run_id), "failed")
    assert ledger.entries("mail") == ["mail"]
