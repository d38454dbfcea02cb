"""A library between `invoke` and the SDK copies what it gets, as Sentry does. The copies are as durable."""

import contextlib
import copy
import dataclasses
import functools
from collections.abc import Callable
from typing import Any

import agents.run
import assistant
import pytest
from agents import Agent, GuardrailFunctionOutput, InputGuardrail, LocalShellTool, Runner, SQLiteSession, function_tool
from comparison import World, mcp_server
from features import FEATURES, tool
from provider import call

import ledger
import runlog
from runlog.openai_agents import invoke
from runlog.openai_agents._nested_agents import install_runner_wrapper
from stage import INTERRUPTED, Stage

Copy = Callable[[Any], Any]


def with_copied_parts(agent: Agent[Any]) -> Agent[Any]:
    names = ("tools", "handoffs", "input_guardrails", "output_guardrails")
    parts = {name: [dataclasses.replace(one) for one in getattr(agent, name)] for name in names}
    return agent.clone(model=copy.copy(agent.model), **parts)


COPIES: dict[str, Copy] = {
    "copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "replace": dataclasses.replace,
    "clone": Agent.clone,
    "parts": with_copied_parts,
}


@pytest.fixture
def library(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Returns a function that makes the SDK's own runner work with copies of agents and of its options.

    A library that starts `late` finds the runner of runlog in that place.
    """

    def install(of_agent: Copy, of_option: Copy = copy.copy, *, late: bool = False) -> None:
        monkeypatch.setattr(agents.run, "DEFAULT_AGENT_RUNNER", agents.run.AgentRunner())
        if late:
            install_runner_wrapper()
        runner = agents.run.get_default_agent_runner()
        run = runner.run

        async def with_copies(agent: Agent[Any], input: Any, **options: Any) -> Any:
            options |= {name: of_option(options[name]) for name in ("run_config", "session") if options.get(name)}
            return await run(of_agent(agent), input, **options)

        monkeypatch.setattr(runner, "run", with_copies)

    return install


@pytest.mark.parametrize("kind", [pytest.param(kind, marks=[pytest.mark.short] * (kind == "clone")) for kind in COPIES])
async def test_a_protected_tool_of_a_copy_runs_once(stage: Stage, library: Any, kind: str) -> None:
    library(COPIES[kind], copy.deepcopy if kind == "deepcopy" else dataclasses.replace)
    with ledger.holding(["pay"]):
        await stage.release_at(assistant.agent, run_id := await stage.ask("!pay"), "pay")
    await stage.take(assistant.agent, run_id)
    assert [ledger.entries().count(point) for point in ("model 1", "pay", "model 2")] == [1, 1, 1]
    assert await stage.contents("tool") == [INTERRUPTED]


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        ("clone", "approvals_of_inner_agents"),
        ("clone", "lasting_decisions_after_a_handoff"),
        ("clone", "mcp_server"),
        ("parts", "handoffs"),
        ("parts", "input_guardrails"),
    ],
)
async def test_a_copy_behaves_like_the_agent_alone(stage: Stage, library: Any, kind: str, name: str) -> None:
    feature = FEATURES[name]
    async with mcp_server() if feature.needs_mcp else contextlib.nullcontext() as mcp:
        await (alone := World(mcp)).alone(feature)
        expected = alone.observed()
        library(COPIES[kind])
        await (world := World(mcp, kills=True)).with_runlog(feature, stage)
        assert world.observed() == expected


async def test_a_late_library_keeps_the_decisions_of_an_inner_agent(stage: Stage, library: Any) -> None:
    feature = FEATURES["lasting_decisions_of_an_inner_agent"]
    await (alone := World()).alone(feature)
    library(Agent.clone, late=True)
    await (world := World()).with_runlog(feature, stage)
    assert world.observed() == alone.observed()


async def test_the_new_parts_of_a_clone_are_steps(stage: Stage, library: Any) -> None:
    world = World()
    model = world.provider.model("other", {"Hello": call("extra")})
    library(lambda agent: agent.clone(model=model, tools=[*agent.tools, tool(world, "extra")]))

    async def agent(run: runlog.Run) -> str:
        return (await invoke(run, world.agent("desk"))).final_output

    outcome = await stage.twice(agent)
    assert (outcome.result.split()[0], len(world.provider.prompts)) == ("other", 2)
    assert await stage.contents("tool") == ["done"]


async def test_a_clone_with_a_tool_that_is_no_step_fails_before_the_model_call(stage: Stage, library: Any) -> None:
    world = World()
    library(lambda agent: agent.clone(tools=[LocalShellTool(str)]))
    outcome = await stage.turn(lambda run: invoke(run, world.agent("desk")), status="failed")
    assert ("LocalShellTool" in str(outcome.error), world.provider.prompts) == (True, [])


async def test_a_guardrail_runs_a_changed_clone_of_its_agent(stage: Stage) -> None:
    async def check(_context: Any, agent: Agent[Any], _input: Any) -> GuardrailFunctionOutput:
        await Runner.run(agent.clone(instructions="Judge.", input_guardrails=[]), "Is it fine?")
        return GuardrailFunctionOutput(None, False)

    world = World()
    desk = world.agent("desk", input_guardrails=[InputGuardrail(check)])
    await stage.turn(lambda run: invoke(run, desk))
    assert sorted(prompt["instructions"] for prompt in world.provider.prompts) == ["Judge.", "You are desk."]
    assert len(await stage.messages("assistant")) == 1


@pytest.mark.parametrize("of_session", [copy.copy, copy.deepcopy])
async def test_the_copy_of_a_session_has_steps(stage: Stage, library: Any, of_session: Copy) -> None:
    world, session = World(), SQLiteSession("clerk")
    library(Agent.clone, of_session)

    @function_tool(failure_error_function=None)
    async def office() -> str:
        await Runner.run(world.agent("clerk"), "Pay", session=session)
        await ledger.reach("asked")
        return "done"

    agent = functools.partial(invoke, agent=world.agent("desk", {"Go": call("office")}, tools=[office]))
    with ledger.holding(["asked"]):
        await stage.release_at(agent, run_id := await stage.ask("Go"), "asked")
    await stage.take(agent, run_id)
    assert [item["role"] for item in await session.get_items() if "role" in item] == ["user", "assistant"]
    session.close()
