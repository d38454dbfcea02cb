"""Agents that run inside tools, and the context that tools share."""

import asyncio
import contextlib
import dataclasses
import threading
from typing import Any

import pytest
from agents import (
    Agent,
    LocalShellTool,
    Model,
    ModelResponse,
    OpenAIProvider,
    RunConfig,
    RunContextWrapper,
    Runner,
    SQLiteSession,
    Usage,
    function_tool,
)
from assistant import assistant, client, requests, weather
from openai.types.responses.response_output_item import LocalShellCall

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import INTERRUPTED, WARNING, Stage, until


async def stall(run: runlog.Run, point: str) -> None:
    """Notes a point. The first host stays there."""
    ledger.note(point)
    if not run.taken_over:
        await asyncio.Event().wait()


async def two_hosts(stage: Stage, agent: Any, text: str, point: str, status: str = "completed") -> runlog.Outcome:
    run_id = await stage.ask(text)
    await stage.release_at(agent, run_id, point)
    return await stage.take(agent, run_id, status)


def results(stage: Stage, run: runlog.Run) -> int:
    names = [record.get("step", "").rpartition("/")[2] for record in stage.cluster.step_records(run.run_id)]
    return sum(":tool:" in name for name in names)


def as_tool(clerk: Agent[Any], text: str, **options: Any) -> Any:
    return clerk.as_tool("expert", "Knows more.", input_builder=lambda _: text, **options)


def in_a_function(clerk: Agent[Any], text: str) -> Any:
    @function_tool
    async def expert() -> str:
        return (await Runner.run(clerk, text)).final_output

    return expert


def in_a_thread(clerk: Agent[Any], text: str) -> Any:
    @function_tool
    def expert() -> str:
        with contextlib.closing(asyncio.new_event_loop()) as loop:
            asyncio.set_event_loop(loop)  # the SDK would leave a loop of its own open
            return Runner.run_sync(clerk, text).final_output

    return expert


WAYS = {
    "as_tool": as_tool,
    "streamed": lambda clerk, text: as_tool(clerk, text, on_stream=lambda _: None),
    "function": in_a_function,
    "thread": in_a_thread,
    "nested": lambda clerk, text: as_tool(assistant(tools=[in_a_function(clerk, text)]), "!expert"),
}


@pytest.mark.parametrize("way", WAYS)
async def test_finished_work_of_an_inner_agent_does_not_run_again(stage: Stage, way: str) -> None:
    async def agent(run: runlog.Run) -> Any:
        @function_tool
        async def charge() -> None:
            await until(lambda: results(stage, run) == 1)
            await stall(run, "charge")

        clerk = assistant(tools=[weather, charge])
        return await invoke(run, assistant(tools=[WAYS[way](clerk, "!weather !charge")]), no_repeat=["charge"])

    outcome = await two_hosts(stage, agent, "!expert", "charge")
    calls = 6 if way == "nested" else 4
    assert (ledger.entries("weather"), ledger.entries("charge"), len(requests())) == (["weather"], ["charge"], calls)
    assert [item["output"] for item in requests()[calls // 2]["input"][-2:]] == [
        "{'celsius': 21}",
        INTERRUPTED + WARNING,
    ]
    assert await stage.roles() == ["user", "reasoning", "assistant", "tool", "reasoning", "assistant"]
    assert (await stage.log.run(outcome.run_id))["usage"][0]["totalTokens"] == 15 * calls


async def test_parallel_runs_of_one_agent_get_their_own_replies(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        async def ask(patient: str, late: bool) -> None:
            await asyncio.sleep(0.05 * late)
            ledger.note(f"{patient} {(await Runner.run(assistant(), patient)).final_output}")

        @function_tool
        async def expert() -> None:
            await asyncio.gather(ask("Ana", run.taken_over), ask("Ben", not run.taken_over))
            await stall(run, "asked")

        await invoke(run, assistant(tools=[expert]))

    await two_hosts(stage, agent, "!expert", "asked")
    assert [len(set(ledger.entries(patient))) for patient in ("Ana", "Ben")] == [1, 1]


async def test_an_inner_agent_inherits_the_provider_and_stays_unseen(stage: Stage) -> None:
    config = RunConfig(model_provider=OpenAIProvider(openai_client=client()))
    boss = assistant(tools=[assistant(model="m").as_tool("expert", "Knows more.")])
    await stage.turn(lambda run: invoke(run, boss, run_config=config), "!expert")
    assert (await stage.contents("tool"))[0].startswith("model 1")
    assert len(await stage.messages("assistant")) == 2


async def test_a_tool_that_an_earlier_version_began_continues(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        @function_tool
        async def expert() -> None:
            if run.taken_over:  # an earlier version has stored nothing here
                await Runner.run(assistant(), "Hello")
            await run.step("send", lambda _: ledger.note("send"))
            await stall(run, "sent")

        await invoke(run, assistant(tools=[expert]))

    await two_hosts(stage, agent, "!expert", "sent")
    assert ledger.entries("send") == ["send"]


@pytest.mark.parametrize(
    ("clerk", "no_repeat", "text"),
    [
        (assistant(tools=[LocalShellTool(str)]), ["local_shell"], "cannot protect local_shell"),
        (assistant(), ["refund"], "does not have: refund"),
    ],
)
async def test_a_protection_that_cannot_work_is_an_error(stage: Stage, clerk: Any, no_repeat: Any, text: str) -> None:
    boss = assistant(tools=[as_tool(clerk, "Hello")])
    assert text in str((await stage.turn(lambda run: invoke(run, boss, no_repeat=no_repeat), status="failed")).error)
    assert requests() == []


async def test_a_session_gets_its_items_once(stage: Stage) -> None:
    class Slow(SQLiteSession):
        async def add_items(self, items: Any) -> None:
            await super().add_items(items)
            ledger.note("added")
            if ledger.entries("added") == ["added"]:
                await asyncio.Event().wait()

    boss = assistant(tools=[as_tool(assistant(), "Hello", session=(session := Slow("s")))])
    await two_hosts(stage, lambda run: invoke(run, boss), "!expert", "added")
    assert [item.get("role") for item in await session.get_items()] == ["user", None, "assistant"]


class Commands(Model):
    async def get_response(self, *_: Any, **__: Any) -> ModelResponse:
        action: Any = {"type": "exec", "command": ["deploy"], "env": {}}
        call = LocalShellCall(id="1", call_id="1", type="local_shell_call", status="completed", action=action)
        return ModelResponse(output=[call], usage=Usage(), response_id=None)

    def stream_response(self, *_: Any, **__: Any) -> Any:
        raise NotImplementedError


async def test_a_command_of_an_inner_agent_does_not_run_again(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        clerk = assistant(model=Commands(), tools=[LocalShellTool(lambda _: stall(run, "deploy"))])
        await invoke(run, assistant(tools=[as_tool(clerk, "Deploy")]))

    await two_hosts(stage, agent, "!expert", "deploy")
    assert ledger.entries("deploy") == ["deploy"]
    assert "may have had its effect" in (await stage.contents("tool"))[0]


@dataclasses.dataclass
class Cart:
    run: runlog.Run
    items: list[Any] = dataclasses.field(default_factory=list)


@function_tool
async def lamp(context: RunContextWrapper[Cart]) -> None:
    context.context.items.append("lamp")
    await until(lambda: "desk" in context.context.items)
    context.context.items.append("bulb")


@function_tool
def desk(context: RunContextWrapper[Cart]) -> None:
    context.context.items.append("desk")
    raise ValueError("the desk is scratched")


@function_tool
async def lock(context: RunContextWrapper[Cart]) -> None:
    context.context.items.append(threading.Lock())


def shopping(*tools: Any) -> Any:
    async def agent(run: runlog.Run) -> None:
        cart = Cart(run)
        await invoke(run, assistant(tools=list(tools)), context=cart)
        ledger.note(f"items {cart.items}")
        await run.step("order", lambda _: stall(run, "order"))

    return agent


@pytest.mark.parametrize("inner", [False, True])
async def test_a_new_host_gets_the_context_of_finished_tools(stage: Stage, inner: bool) -> None:
    tools = [as_tool(assistant(tools=[lamp, desk]), "!lamp !desk")] if inner else [lamp, desk]
    await two_hosts(stage, shopping(*tools), "!expert" if inner else "!lamp !desk", "order")
    first, second = ledger.entries("items")
    assert (second, first.count(",")) == (first, 2)


async def test_the_context_of_an_inner_agent_that_was_cut_off(stage: Stage) -> None:
    @function_tool
    async def expert(context: RunContextWrapper[Cart]) -> None:
        context.context.items.append("list")
        await Runner.run(assistant(tools=[lamp, desk]), "!lamp !desk", context=context.context)
        await stall(context.context.run, "shopped")

    await two_hosts(stage, shopping(expert), "!expert", "shopped")
    assert ledger.entries("items") in (
        ["items ['list', 'lamp', 'desk', 'bulb']"],
        ["items ['list', 'desk', 'lamp', 'bulb']"],
    )


@runlog.stored_elsewhere
class Customer:
    def __init__(self, visits: int) -> None:
        self.visits = visits


@pytest.mark.parametrize(("saves", "status"), [(True, "completed"), (False, "failed")])
async def test_a_new_host_compares_a_row_that_tools_have_changed(stage: Stage, saves: bool, status: str) -> None:
    table = [0]

    @function_tool
    async def visit(context: RunContextWrapper[Customer]) -> None:
        context.context.visits += 1
        if saves:
            table[0] = context.context.visits

    async def agent(run: runlog.Run) -> None:
        await invoke(run, assistant(tools=[visit]), context=Customer(table[0]))
        await stall(run, "order")

    outcome = await two_hosts(stage, agent, "!visit !visit", "order", status)
    assert saves or outcome.error.code == "context_lost"


@pytest.mark.parametrize(("text", "point", "tool"), [("!lock", "order", "lock"), ("!desk !slow", "slow", "desk")])
async def test_a_lost_change_fails_the_run_before_an_effect(stage: Stage, text: str, point: str, tool: str) -> None:
    began = asyncio.Event()

    @function_tool(name_override="desk")
    async def late_desk(context: RunContextWrapper[Cart]) -> None:
        await began.wait()
        context.context.items.append("desk")

    @function_tool
    async def slow(context: RunContextWrapper[Cart]) -> None:
        context.context.items.append("half")
        began.set()
        await until(lambda: stage.messages("tool"))
        await stall(context.context.run, "slow")

    outcome = await two_hosts(stage, shopping(lock, late_desk, slow), text, point, "failed")
    [error] = await stage.events(outcome.run_id, "RUN_ERROR")
    assert (error["code"], f"The tool {tool} " in error["message"]) == ("context_lost", True)
    assert ledger.entries(point) == [point]


async def test_an_agent_without_the_context_of_its_tool_gets_a_warning(
    stage: Stage, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog._warnings._warned", set())

    @function_tool
    async def expert() -> str:
        loop = asyncio.get_running_loop()
        return (await loop.run_in_executor(None, asyncio.run, Runner.run(assistant(), "Hello"))).final_output

    await stage.turn(lambda run: invoke(run, assistant(tools=[expert])), "!expert")
    assert caplog.text.count("contextvars has no steps") == 1
