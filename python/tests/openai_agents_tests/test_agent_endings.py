"""Tools that hang or exit, and the cleanup after an agent."""

import asyncio
import sys
from typing import Any

import openai
import pytest
from agents import function_tool
from assistant import assistant, requests

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import DAY, TIMED_OUT, WARNING, Stage, expire_timeouts, resist, until

CASES = [("async", True), ("resists", True), ("thread", True), ("async", False)]


def hanging(way: str, test_over: asyncio.Event, **options: Any) -> Any:
    """Returns an agent whose tool `hangs` does so the first time."""

    async def waits() -> str:
        if not ledger.entries("hangs"):
            ledger.note("hangs")
            await (resist("resists", test_over) if way == "resists" else test_over.wait())
        return "done"

    def blocks() -> str:
        if not ledger.entries("hangs"):
            ledger.reach_blocking("hangs")
        return "done"

    return assistant(tools=[function_tool(blocks if way == "thread" else waits, name_override="hangs", **options)])


async def expiring(work: Any) -> Any:
    with ledger.holding(["hangs"]):
        task = asyncio.create_task(work)
        await until(lambda: ledger.entries("hangs") or task.done())
        expire_timeouts()
        return await task


async def timed_out(stage: Stage, *, repeat: bool) -> str:
    [result] = await stage.messages("tool")
    assert "has timed out" in result["content"] if repeat else result["content"] == TIMED_OUT
    assert result["metadata"] == {"failed" if repeat else "interrupted": True}
    return result["content"]


@pytest.mark.parametrize(("way", "repeat"), CASES)
async def test_the_model_goes_on_after_tool_timeout(
    stage: Stage, test_over: asyncio.Event, way: str, repeat: bool
) -> None:
    async def agent(run: runlog.Run) -> str:
        result = await invoke(run, hanging(way, test_over), tool_timeout=DAY, no_repeat=[] if repeat else ["hangs"])
        if not run.taken_over:
            ledger.note("answered")
            await asyncio.Event().wait()
        return next(item.output for item in result.new_items if item.type == "tool_call_output_item")

    run_id = await stage.ask("!hangs")
    await expiring(stage.release_at(agent, run_id, "answered"))
    text = await timed_out(stage, repeat=repeat)
    assert (await stage.take(agent, run_id)).result == text
    assert requests()[-1]["input"][-1]["output"] == (text if repeat else text + WARNING)


async def test_the_timeout_of_a_tool_ends_one_that_ignores_it(stage: Stage, test_over: asyncio.Event) -> None:
    await expiring(stage.turn(lambda run: invoke(run, hanging("resists", test_over, timeout=DAY)), "!hangs"))
    await timed_out(stage, repeat=True)


@pytest.mark.parametrize(("way", "repeat"), CASES)
async def test_a_timeout_around_invoke_times_its_tools_out(
    stage: Stage, test_over: asyncio.Event, way: str, repeat: bool
) -> None:
    async def agent(run: runlog.Run) -> Any:
        return await asyncio.wait_for(invoke(run, hanging(way, test_over), no_repeat=[] if repeat else ["hangs"]), DAY)

    outcome = await expiring(stage.turn(agent, "!hangs", "failed"))
    assert isinstance(outcome.error, asyncio.TimeoutError)
    await timed_out(stage, repeat=repeat)

    await stage.take(agent, await stage.log.retry(outcome.run_id))
    assert (requests()[-1]["input"][-1]["output"] == "done") == repeat


def exits() -> str:
    sys.exit(2)


async def exits_async() -> str:
    sys.exit(2)


@pytest.mark.parametrize(("fn", "options"), [(exits, {}), (exits_async, {}), (exits_async, {"timeout": DAY})])
async def test_the_model_learns_of_the_exit_of_a_tool(stage: Stage, fn: Any, options: Any) -> None:
    tool = function_tool(fn, name_override="exits", failure_error_function=lambda _, error: str(error), **options)
    agent = assistant(tools=[tool])
    outcome = await stage.turn(lambda run: invoke(run, agent), "!exits")
    assert "SystemExit: 2" in str(outcome.result.to_input_list())
    [result] = await stage.messages("tool")
    assert (result["content"], result["metadata"]) == ("The tool failed.", {"failed": True})


async def test_each_host_gets_the_class_of_a_models_error(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        with pytest.raises(openai.RateLimitError) as raised:
            await invoke(run, assistant(), input="overload")
        await run.step("note", lambda _: None)
        return raised.value.status_code

    assert (await stage.twice(agent)).result == 429


async def test_a_tool_in_a_thread_defers_the_cleanup_after_a_cancel(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        @function_tool
        def sandbox() -> str:
            asyncio.run(run.defer("remove", {"name": "box"}, agent="cleanup", on=["cancelled"]))
            ledger.reach_blocking("created")
            return "done"

        await invoke(run, assistant(tools=[sandbox]))

    async def cleanup(run: runlog.Run) -> None:
        ledger.note(f"removed {run.input['name']} after {run.caller_status}")

    run_id = await stage.ask("!sandbox")
    with ledger.holding(["created"]):
        async with stage.serving(agent), stage.serving(cleanup, agent="cleanup"):
            await until(lambda: ledger.entries("created"))
            await stage.log.cancel(run_id)
            assert await until(lambda: ledger.entries("removed")) == ["removed box after cancelled"]
