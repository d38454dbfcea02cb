"""The decisions about approvals, and interrupts that open again."""

import asyncio
import contextlib
from typing import Any

import pytest
from agents import (
    Agent,
    ModelBehaviorError,
    RunHooks,
    Runner,
    ToolGuardrailFunctionOutput,
    ToolInputGuardrail,
    function_tool,
)
from comparison import World
from features import as_tool, tool
from provider import call

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import ANSWERS, INTERRUPTED, TWO_INTERRUPTS, WARNING, Stage, decisions, resume_input, until, user_input

YES, NO = {"approved": True}, {"approved": False}
REJECTED = "Tool execution was not approved."


class Outage(RunHooks[Any]):
    """Fails the run once, before the first agent's model gets the result of its last call."""

    def __init__(self, calls: int) -> None:
        self.calls = calls

    async def on_llm_start(self, _context: Any, _agent: Any, _instructions: Any, items: list[Any]) -> None:
        if sum("arguments" in item for item in items) == self.calls and not ledger.entries("outage"):
            ledger.note("outage")
            raise RuntimeError("the provider is down")


def paying(world: World, *, inner: bool = False, hangs: bool = False) -> Agent[Any]:
    @function_tool(needs_approval=True)
    async def pay() -> str:
        ledger.note("pay")
        if hangs:
            await asyncio.Event().wait()
        return "paid"

    if not inner:
        return world.agent("desk", {"Go": call("pay")}, tools=[pay])
    clerk = world.agent("clerk", {"Pay": call("pay")}, tools=[pay])
    return world.agent("desk", {"Go": call("clerk", input="Pay")}, tools=[as_tool(clerk)])


def runs(agent: Agent[Any], **options: Any) -> Any:
    return lambda run: invoke(run, agent, **options)


async def reply(stage: Stage, payload: Any) -> dict[str, Any]:
    [asked] = await stage.interrupts()
    return resume_input(asked, payload)


def last_results(world: World) -> list[Any]:
    return [item["output"] for item in world.provider.prompts[-1]["input"] if "output" in item]


@pytest.mark.parametrize("inner", [False, True])
async def test_the_interrupt_names_the_call_that_readers_see(stage: Stage, inner: bool) -> None:
    await stage.turn(runs(paying(World(), inner=inner)), "Go", "waiting")
    [asked], [message] = await stage.interrupts(), await stage.messages("assistant")
    assert (asked["toolCallId"], asked["reason"]) == (message["toolCalls"][0]["id"], "tool_approval")
    assert (asked["message"], await stage.messages("tool"), ledger.entries()) == ("pay({})", [], [])


async def test_a_cancelled_interrupt_is_a_rejection(stage: Stage) -> None:
    agent = runs(paying(World()))
    await stage.turn(agent, "Go", "waiting")
    [asked] = await stage.interrupts()
    await stage.turn(agent, {"resume": [{"interruptId": asked["id"], "status": "cancelled"}]})
    [result] = await stage.messages("tool")
    assert (result["content"], result["metadata"], ledger.entries()) == (REJECTED, {"denied": True}, [])


async def test_an_unclear_decision_leaves_the_interrupt_open(stage: Stage) -> None:
    agent = runs(paying(World()))
    await stage.turn(agent, "Go", "waiting")

    async def catches(run: runlog.Run) -> None:
        with contextlib.suppress(runlog.RunlogError):
            await agent(run)

    for payload in ("yes", None, {"approved": True, "type": "reject"}):
        assert (await stage.turn(catches, await reply(stage, payload), "failed")).error.code == "unclear_decision"
    assert ledger.entries() == []
    await stage.turn(agent, await reply(stage, True))
    assert ledger.entries() == ["pay"]


async def test_an_approved_call_must_pass_its_guardrails(stage: Stage) -> None:
    world, limit = World(), ToolInputGuardrail(lambda _: ToolGuardrailFunctionOutput.reject_content("Too much."))
    pay = tool(world, "pay", needs_approval=True, tool_input_guardrails=[limit])
    agent = runs(world.agent("desk", {"Go": call("pay")}, tools=[pay]))
    await stage.turn(agent, "Go", "waiting")
    await stage.turn(agent, await reply(stage, YES))
    assert (await stage.contents("tool"), ledger.entries()) == (["Too much."], [])


async def test_decisions_can_come_one_by_one(stage: Stage) -> None:
    world = World()
    tools = [tool(world, name, name, needs_approval=True) for name in ("pay", "wipe")]
    agent = runs(world.agent("desk", {"Go": call("pay", "wipe")}, tools=tools))
    await stage.turn(agent, "Go", "waiting")
    [first] = [one for one in await stage.interrupts() if one["message"] == "pay({})"]
    await stage.turn(agent, resume_input(first, YES), "waiting")
    await stage.turn(agent, await reply(stage, NO))
    assert last_results(world) == await stage.contents("tool") == ["pay", REJECTED]


async def test_a_message_beside_the_decision_follows_the_result(stage: Stage) -> None:
    world = World()
    script = {"Go": call("pay"), "Look first": call("look")}
    agent = runs(world.agent("desk", script, tools=[tool(world, "pay", needs_approval=True), tool(world, "look")]))
    await stage.turn(agent, "Go", "waiting")
    await stage.turn(agent, await reply(stage, NO) | user_input("Look first"))
    await stage.turn(agent, "Thanks")
    *_, in_the_run, later = (prompt["input"] for prompt in world.provider.prompts)
    assert [item.get("output") or item["content"] for item in in_the_run[4:6]] == [REJECTED, "Look first"]
    assert later[: len(in_the_run)] == in_the_run


@pytest.mark.parametrize("old", [{"status": "cancelled"}, {"status": "resolved", "payload": NO}])
async def test_a_decision_about_an_old_interrupt_does_not_hide_the_new_one(stage: Stage, old: dict[str, Any]) -> None:
    agent = runs(paying(World()))
    for _ in range(2):
        await stage.turn(agent, "Go", "waiting")
    first, second = await stage.interrupts()
    await stage.turn(agent, {"resume": [{"interruptId": first["id"], **old}, *resume_input(second, YES)["resume"]]})
    [result] = await stage.messages("tool")
    assert (result["toolCallId"], ledger.entries()) == (second["toolCallId"], ["pay"])


async def test_a_provider_that_uses_ids_again(stage: Stage) -> None:
    world = World()
    world.provider.reuses_ids, agent = True, runs(paying(world))
    for payload in (YES, NO, YES):
        await stage.turn(agent, "Go", "waiting")
        await stage.turn(agent, await reply(stage, payload))
    assert (await stage.contents("tool"), ledger.entries()) == (["paid", REJECTED, "paid"], ["pay", "pay"])


async def test_only_the_interrupted_agent_continues(stage: Stage) -> None:
    world = World()
    sorter, desk = world.agent("sorter"), paying(world)

    async def agent(run: runlog.Run) -> None:
        await invoke(run, sorter, input="Sort")
        await invoke(run, desk)

    await stage.turn(agent, "Go", "waiting")
    await stage.turn(agent, await reply(stage, YES))
    assert (ledger.entries(), last_results(world)) == (["pay"], ["paid"])


@pytest.mark.parametrize("inner", [False, True])
@pytest.mark.parametrize("second", [YES, NO])
async def test_a_finished_tool_keeps_its_result_after_a_failed_run(stage: Stage, inner: bool, second: Any) -> None:
    agent = runs(paying(world := World(), inner=inner), hooks=Outage(1))
    await stage.turn(agent, "Go", "waiting")
    await stage.turn(agent, await reply(stage, YES), "failed")
    shown = await stage.contents("tool")
    await stage.turn(agent, await reply(stage, second))
    assert (ledger.entries("pay"), len(shown)) == (["pay"], 1)
    assert last_results(world) == await stage.contents("tool") == shown


@pytest.mark.parametrize("inner", [False, True])
@pytest.mark.parametrize("second", [YES, NO])
async def test_a_tool_that_was_cut_off_does_not_run_again(stage: Stage, inner: bool, second: Any) -> None:
    agent = runs(paying(world := World(), inner=inner, hangs=True), no_repeat=["pay"])
    await stage.turn(agent, "Go", "waiting")
    run_id = await stage.ask(await reply(stage, YES))
    host = asyncio.create_task(stage.take(agent, run_id, "cancelled"))
    await until(ledger.entries)
    await stage.log.cancel(run_id)
    await host
    await stage.turn(agent, await reply(stage, second))
    assert ledger.entries() == ["pay"]
    assert any(
        item.get("output") == INTERRUPTED + WARNING for prompt in world.provider.prompts for item in prompt["input"]
    )


@pytest.mark.parametrize("reuses_ids", [False, True])
async def test_the_model_knows_what_the_failed_run_has_done_later(stage: Stage, reuses_ids: bool) -> None:
    world = World()
    world.provider.reuses_ids = reuses_ids
    tools = [tool(world, "pay", "paid", needs_approval=True), tool(world, "mail", "sent")]
    desk = world.agent("desk", {"Go": call("pay"), "pay": call("mail")}, tools=tools)
    agent = runs(desk, hooks=Outage(2))
    await stage.turn(agent, "Go", "waiting")
    failed = await stage.turn(agent, await reply(stage, YES), "failed")
    if isinstance(failed.error, ModelBehaviorError):  # newer versions refuse an id that the same run has used
        state = (await Runner.run(desk, "Go")).to_state()
        state.approve(*state.get_interruptions())
        with pytest.raises(ModelBehaviorError, match="Model reused"):  # also without runlog
            await Runner.run(desk, state)
        return
    await stage.turn(agent, await reply(stage, YES))
    assert last_results(world) == await stage.contents("tool") == ["paid", "sent"]
    assert [result.get("metadata") for result in await stage.messages("tool")] == [None, None]


async def test_the_agent_that_continues_owns_the_approvals(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    """Newer versions of the SDK ask again about an approval that belongs to another object."""
    world, owners, run_alone = World(), list[bool](), Runner.run
    desk = world.agent("desk", {"Go": call("pay")}, tools=[tool(world, "pay", needs_approval=True)])

    def run_and_note(agent: Any, state: Any, **options: Any) -> Any:
        owners.extend(item.agent is agent for item in state.get_interruptions())
        return run_alone(agent, state, **options)

    await stage.turn(lambda run: invoke(run, desk), "Go", "waiting")
    monkeypatch.setattr(Runner, "run", run_and_note)
    await stage.turn(lambda run: invoke(run, desk), resume_input(*await stage.interrupts(), True))
    assert owners == [True]


@pytest.mark.parametrize(("payload", "means"), ANSWERS, ids=str)
async def test_the_table_of_decisions(stage: Stage, payload: Any, means: str) -> None:
    agent = runs(paying(World()))
    await stage.turn(agent, "Go", "waiting")
    outcome = await stage.turn(agent, await reply(stage, payload), "failed" if means == "unclear" else "completed")
    assert ledger.entries() == (["pay"] if means == "yes" else [])
    if means == "unclear":
        assert (outcome.error.code, len(await stage.interrupts())) == ("unclear_decision", 1)


@pytest.mark.parametrize("row", TWO_INTERRUPTS, ids=str)
async def test_the_interrupts_of_two_turns(stage: Stage, row: dict[str, Any]) -> None:
    paid = []

    @function_tool(needs_approval=True)
    async def pay(euros: int) -> str:
        paid.append(euros)
        return f"paid {euros}"

    world = World()
    world.provider.reuses_ids = row["ids"] == "repeated"
    agent = runs(world.agent("desk", {str(euros): call("pay", euros=euros) for euros in (10, 900)}, tools=[pay]))
    approvals = await stage.ask_twice(agent)
    planned, approved = row["runs"], []
    if len(planned) == 1 and 10 in planned[0]["approves"]:
        outcome = await stage.turn(agent, decisions(approvals, planned[0]), "failed")
        assert (outcome.error.code, paid) == ("interrupt_outdated", [])
        planned = [{"approves": [10]}, {"approves": [900]}]  # as the error advises
    for run in planned:
        await stage.turn(agent, decisions(approvals, run))
        approved += run["approves"]
        assert paid == approved
    results = [f"paid {euros}" for euros in sorted(approved)]
    assert last_results(world)[2 - len(results) :] == await stage.contents("tool") == results
    assert await stage.amounts() == [10, 900]
