"""What would make a chat silently wrong fails, and the error has the remedy."""

from collections.abc import AsyncGenerator, Iterator
from pathlib import Path
from typing import Any

import pytest
from desk import Desk
from google.adk import Agent, Event
from google.adk.agents import BaseAgent, InvocationContext
from google.adk.agents.run_config import RunConfig, StreamingMode
from google.adk.artifacts import InMemoryArtifactService
from google.adk.code_executors import UnsafeLocalCodeExecutor
from google.adk.tools import request_input

import runlog.adk
from public_names import private_names_in
from runlog.adk import invoke
from stage import Stage


def count() -> Iterator[int]:
    yield 1


@pytest.mark.parametrize(
    ("fields", "options", "error"),
    [
        ({}, {"no_repeat": ["pya"]}, "does not have: pya"),
        ({}, {"no_repeat": "pay"}, "takes a list"),
        ({}, {"artifact_service": InMemoryArtifactService()}, "needs a user_id"),
        ({}, {"run_config": RunConfig(streaming_mode=StreamingMode.BIDI)}, "Use StreamingMode.SSE"),
        ({}, {"state_delta": {"lock": object()}}, "lock has no JSON form"),
        ({"code_executor": UnsafeLocalCodeExecutor()}, {}, "through an AgentTool"),
        ({"tools": [count]}, {}, "returns its result"),
    ],
)
async def test_before_the_first_request(stage: Stage, fields: Any, options: dict[str, Any], error: str) -> None:
    desk = Desk(**fields)
    outcome = await stage.turn(lambda run: desk(run, **options), status="failed")
    assert (error in str(outcome.error), desk.provider.prompts) == (True, []), outcome.error


@pytest.mark.parametrize(
    ("fields", "text", "error"),
    [
        ({}, "use remember", "a user_id and a session_service"),
        ({}, "block", "SAFETY"),
        ({"tools": [request_input]}, "use adk_request_input", "request_confirmation"),
    ],
)
async def test_in_a_turn(stage: Stage, fields: Any, text: str, error: str) -> None:
    desk = Desk(**fields)
    assert error in str((await stage.turn(desk, text, "failed")).error)
    await stage.turn(desk, "say")


async def test_an_agent_that_is_no_part_of_the_app(stage: Stage) -> None:
    hidden = Agent(name="hidden", model=(desk := Desk()).model)

    class Outer(BaseAgent):
        async def _run_async_impl(self, ctx: InvocationContext) -> AsyncGenerator[Event]:
            async for event in hidden.run_async(ctx):
                yield event

    outcome = await stage.turn(lambda run: invoke(run, Outer(name="outer")), status="failed")
    assert ("Keep it in a field" in str(outcome.error), desk.provider.prompts) == (True, [])


async def test_the_app_stays_as_it_was(stage: Stage) -> None:
    agent = (desk := Desk()).app.root_agent
    tools = [*agent.tools]
    await stage.turn(desk, "use expert")
    assert (agent.model is desk.model, agent.tools, desk.app.plugins) == (True, tools, [])
    assert [one for one in (desk.model, *tools[-3:]) if {"generate_content_async", "run_async"} & {*vars(one)}] == []


@pytest.mark.parametrize("file", sorted(Path(runlog.adk.__file__).parent.glob("*.py")), ids=lambda file: file.name)
def test_the_adapter_uses_only_public_names(file: Path) -> None:
    assert private_names_in(file) == []
