"""However OpenAI ends a reply, readers and the next prompt keep its text."""

from typing import Any

import pytest
from agents import Agent, OpenAIChatCompletionsModel, OpenAIResponsesModel, function_tool, set_tracing_disabled
from comparison import NEWER
from openai import AsyncOpenAI

from endings import CHARGE, TEXT, Script, endings_of, first_turn
from runlog.openai_agents import invoke
from stage import Stage

set_tracing_disabled(True)


@function_tool
def charge(euros: int) -> str:
    return f"Paid {euros}"


def agent_of(api: str, script: Script) -> Any:
    cls = OpenAIChatCompletionsModel if api == "openai" else OpenAIResponsesModel
    desk = Agent("desk", model=cls("m", AsyncOpenAI(api_key="none", base_url=script.url)), tools=[charge])
    return lambda run: invoke(run, desk)


@NEWER
@pytest.mark.parametrize(("api", "ending"), endings_of("openai", "responses"))
async def test_the_text_stays(stage: Stage, mock_url: str, api: str, ending: str | None) -> None:
    script = Script(mock_url, ending=ending)
    # The SDK raises for a refusal, and for a response that is incomplete.
    raises = ending == "refusal" or (api == "responses" and ending is not None)
    assert await first_turn(stage, script, agent_of(api, script), "failed" if raises else "completed") == ([TEXT], True)


@pytest.mark.parametrize("api", ["openai", "responses"])
async def test_the_text_before_a_call_stays(stage: Stage, mock_url: str, api: str) -> None:
    script = Script(mock_url, calls=[CHARGE])
    assert await first_turn(stage, script, agent_of(api, script)) == ([TEXT, "Paid 300", "Later 2"], True)
