"""The model learns that a call without a real result may have taken effect, unless it was never approved."""

import asyncio
from contextlib import ExitStack
from typing import Any

import pytest
from agents import function_tool
from assistant import assistant, pay, requests
from comparison import World
from provider import call

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from runlog.openai_agents import invoke
from stage import CANCELLED, INTERRUPTED, NOT_ANSWERED, WARNING, Stage, resume_input, until


@function_tool(needs_approval=True)
async def refund() -> str:
    await ledger.reach("refund")
    return "refunded"


async def always_ask(*_: Any) -> bool:
    return True


@function_tool(needs_approval=always_ask)
def delete() -> str:
    return "deleted"


@function_tool(failure_error_function=None)
def crash() -> str:
    raise ConnectionError


async def agent(run: runlog.Run) -> None:
    await invoke(run, assistant(tools=[pay, refund, delete, crash]), no_repeat=["pay"])


def heard() -> list[Any]:
    return [item["output"] for item in requests()[-1]["input"] if "output" in item]


async def next_prompt(stage: Stage) -> list[Any]:
    await stage.turn(agent, "Is it done?")
    return heard()


async def approval(stage: Stage, **payload: Any) -> str:
    return await stage.ask(resume_input(*await stage.interrupts(), {"approved": True, **payload}))


@pytest.mark.short
async def test_only_the_model_gets_the_warning(stage: Stage) -> None:
    await stage.stop_at(agent, await stage.ask("!pay !refund"), "pay")
    filtered = []
    config = {"call_model_input_filter": lambda data: filtered.append(data.model_data.input) or data.model_data}
    outcome = await stage.turn(lambda run: invoke(run, assistant(), run_config=config), "Is it paid?")
    assert heard() == await next_prompt(stage) == [CANCELLED + WARNING, CANCELLED]
    assert await stage.contents("tool") == [CANCELLED] * 2
    assert WARNING.strip() not in str([filtered, outcome.result.to_input_list()])


async def never_ask(*_: Any) -> bool:
    return False


async def test_a_stop_with_functions_that_decide_about_approvals(stage: Stage) -> None:
    @function_tool(needs_approval=never_ask)
    async def book() -> str:
        await ledger.reach("book")
        return "booked"

    await stage.stop_at(
        lambda run: invoke(run, assistant(tools=[book, delete])), await stage.ask("!book !delete"), "book"
    )
    assert await next_prompt(stage) == [CANCELLED + WARNING, CANCELLED]
    assert await stage.contents("tool") == [CANCELLED] * 2


async def test_a_message_instead_of_an_approval(stage: Stage) -> None:
    await stage.turn(agent, "!refund !delete", "waiting")
    assert await next_prompt(stage) == [NOT_ANSWERED] * 2


@pytest.mark.parametrize("is_lost", [False, True])
async def test_an_approved_call(stage: Stage, *, is_lost: bool) -> None:
    await stage.turn(agent, "!refund", "waiting")
    run_id = await approval(stage)
    if is_lost:
        await stage.kill_at(agent, run_id, "refund")
        await stage.lose(run_id)
    else:
        await stage.stop_at(agent, run_id, "refund")
    assert await next_prompt(stage) == [(INTERRUPTED if is_lost else CANCELLED) + WARNING]


async def test_a_call_beside_one_that_fails_the_run(stage: Stage) -> None:
    with ledger.holding(["pay"]):
        await stage.turn(agent, "!pay !crash", "failed")
    assert (await next_prompt(stage))[0] == NOT_ANSWERED + WARNING


async def test_a_late_approval_whose_run_fails(stage: Stage) -> None:
    @function_tool(needs_approval=True, failure_error_function=None)
    async def explode() -> str:
        await until(lambda: ledger.entries("refund"))
        raise ConnectionError

    async def desk(run: runlog.Run) -> None:
        await invoke(run, assistant(tools=[refund, explode]))

    await stage.turn(desk, "!refund !explode", "waiting")
    assert await next_prompt(stage) == [NOT_ANSWERED] * 2
    decisions = [resume_input(one, True)["resume"][0] for one in await stage.interrupts()]
    with ledger.holding(["refund"]):
        await stage.turn(desk, {"resume": decisions}, "failed")
    assert (await next_prompt(stage))[0] == INTERRUPTED + WARNING


async def test_a_tool_that_is_approved_for_always(stage: Stage) -> None:
    world = World()
    desk = world.agent("desk", {"Go": call("refund"), "refund": call("refund")}, tools=[refund])
    await stage.turn(lambda run: invoke(run, desk), "Go", "waiting")

    def holds_the_second_call(data: Any) -> Any:
        stack.enter_context(ledger.holding(["refund"]))
        return data.model_data

    run_id, config = await approval(stage, always=True), {"call_model_input_filter": holds_the_second_call}
    with ExitStack() as stack:
        host = asyncio.create_task(stage.take(lambda run: invoke(run, desk, run_config=config), run_id, "cancelled"))
        await until(lambda: len(ledger.entries("refund")) == 2)
        await stage.log.cancel(run_id)
        await host
    assert await next_prompt(stage) == ["refunded", CANCELLED + WARNING]


async def test_a_call_that_level_17_has_closed_keeps_its_text(own_stage: Stage) -> None:
    await own_stage.lose(await load_old_chat(own_stage, "17-cut-off-call"))
    assert await next_prompt(own_stage) == [INTERRUPTED]


async def test_a_call_of_level_17_that_a_new_host_closes(own_stage: Stage) -> None:
    await own_stage.take(agent, await load_old_chat(own_stage, "17-cut-off-call"))
    assert (heard(), ledger.entries("pay")) == ([INTERRUPTED + WARNING], [])
    assert await next_prompt(own_stage) == [INTERRUPTED + WARNING]


async def test_an_approval_of_level_17_that_a_new_host_stops(own_stage: Stage) -> None:
    await load_old_chat(own_stage, "17-approval")
    await own_stage.stop_at(agent, await approval(own_stage), "refund")
    assert await next_prompt(own_stage) == [CANCELLED + WARNING]


async def test_a_host_of_the_last_release_continues(stage: Stage, last_release: LastRelease) -> None:
    await stage.stop_at(agent, await stage.ask("!pay"), "pay")
    await stage.turn(agent, "!refund", "waiting")
    run_id = await approval(stage)
    with ledger.holding(["model 2"]):
        await stage.release_at(agent, run_id, "model 2")
    earlier = requests()[-1]["input"]
    assert await last_release.take(agent, run_id) == "completed"
    assert requests()[-1]["input"] == earlier
    assert (ledger.entries("pay"), ledger.entries("refund")) == (["pay"], ["refund"])
