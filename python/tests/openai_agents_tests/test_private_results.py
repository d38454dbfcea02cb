"""Readers get neither the exception of a tool, nor what a guardrail masks. test_held_results.py has more endings."""

from dataclasses import dataclass
from typing import Any

import pytest
from agents import (
    Agent,
    GuardrailFunctionOutput,
    OutputGuardrail,
    ToolGuardrailFunctionOutput,
    ToolOutputGuardrail,
    function_tool,
    handoff,
)
from assistant import assistant, requests
from comparison import NEWER

import ledger
import runlog
from readers import SECRET, TOOL_FAILED, WITHHELD, results
from runlog.openai_agents import invoke
from stage import Stage, resume_input


def fail(*_: Any) -> str:
    raise ConnectionError(f"cannot reach postgres://shop:{SECRET}@db")


def quote(_: Any, error: Exception) -> str:
    return f"Sorry: {error}"


def orders(function: Any = lambda: fail(), **options: Any) -> Any:
    return function_tool(function, name_override="orders", **{"failure_error_function": quote} | options)


def allow(_: Any) -> ToolGuardrailFunctionOutput:
    return ToolGuardrailFunctionOutput.allow()


def runs(**members: Any) -> Any:
    return lambda run: invoke(run, assistant(**members))


async def with_takeover_at(stage: Stage, agent: Any, text: str, point: str) -> None:
    with ledger.holding([point]):
        await stage.release_at(agent, run_id := await stage.ask(text), point)
    await stage.take(agent, run_id)


@pytest.mark.short
@pytest.mark.parametrize("guardrails", [[], [ToolOutputGuardrail(allow)]], ids=["plain", "held"])
async def test_only_the_model_gets_an_exception(stage: Stage, guardrails: list[Any]) -> None:
    agent = runs(tools=[orders(tool_output_guardrails=guardrails)])
    await with_takeover_at(stage, agent, "!orders", "model 2")
    await stage.turn(agent)
    assert [f"Sorry: cannot reach postgres://shop:{SECRET}@db" in str(one) for one in requests()[1:]] == [True] * 3
    assert await results(stage) == [TOOL_FAILED]


@NEWER
async def test_the_exception_of_a_handoff(stage: Stage) -> None:
    to_billing = handoff(Agent("billing"), on_handoff=lambda _: fail(), failure_error_function=quote)
    for text in ("!transfer_to_billing", "Hello"):
        await stage.turn(runs(handoffs=[to_billing]), text)
        assert SECRET in str(requests()[-1])
    assert await results(stage) == [TOOL_FAILED]


@pytest.mark.parametrize("then", ["message", "retry"])
async def test_an_exception_that_fails_the_run(stage: Stage, then: str) -> None:
    failed = await stage.turn(runs(tools=[orders(failure_error_function=None)]), "!orders", "failed")
    agent = runs(tools=[orders()])
    if then == "retry":
        await stage.log.record(agent, run_id=await stage.log.retry(failed.run_id))
    await stage.turn(agent)
    assert (await results(stage), SECRET in str(requests()[-1])) == ([TOOL_FAILED], True)


async def test_a_sibling_run_repeats_the_exception_only_for_the_model(stage: Stage) -> None:
    agent = runs(tools=[orders(needs_approval=True)])
    paused = await stage.turn(agent, "!orders", "waiting")
    decision = resume_input((await stage.interrupts())[0], {"approved": True})
    await stage.stop_at(agent, await stage.ask(decision), "model 2")
    await stage.take(agent, await stage.ask(decision, parent_run_id=paused.run_id))
    await stage.turn(agent)
    assert [SECRET in str(one) for one in requests()[-2:]] == [True, True]
    assert set(await results(stage)) == {TOOL_FAILED}


async def test_the_result_of_the_run_lacks_an_exception(stage: Stage) -> None:
    agent, run_id = runs(tools=[orders()], tool_use_behavior="stop_on_first_tool"), await stage.ask("!orders")
    await stage.log.record(agent, run_id=run_id, result=True)
    assert await results(stage) == [TOOL_FAILED]
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["result"] == TOOL_FAILED


def closed() -> str:
    raise runlog.PublicError("closed", "The shop is closed.") from ConnectionError(SECRET)


def of_year(year: int) -> str:
    return str(year)


@pytest.mark.parametrize(
    ("function", "shown"), [(closed, "The shop is closed."), (of_year, "Sorry: Invalid JSON input")]
)
async def test_what_readers_may_see(stage: Stage, function: Any, shown: str) -> None:
    await stage.turn(runs(tools=[orders(function)]), "!orders")
    assert [result[: len(shown)] for result in await results(stage)] == [shown]


@dataclass
class Customer:
    password: str


def with_mask(place: str) -> Any:
    async def mask(output: Customer) -> None:
        await ledger.reach("guardrail")
        output.password = "***"

    async def of_tool(data: Any) -> ToolGuardrailFunctionOutput:
        await mask(data.output)
        return ToolGuardrailFunctionOutput.allow()

    async def of_agent(_context: Any, _agent: Any, output: Customer) -> GuardrailFunctionOutput:
        await mask(output)
        return GuardrailFunctionOutput(None, tripwire_triggered=False)

    def customer() -> Customer:
        return Customer(SECRET)

    if place == "tool":
        return runs(tools=[orders(customer, tool_output_guardrails=[ToolOutputGuardrail(of_tool)])])
    members = {"output_guardrails": [OutputGuardrail(of_agent)], "output_type": Customer}
    return runs(tools=[orders(customer)], tool_use_behavior="stop_on_first_tool", **members)


@pytest.mark.parametrize("place", ["tool", "agent"])
async def test_a_mask_holds_for_readers_also_after_a_takeover(stage: Stage, place: str) -> None:
    await stage.turn(with_mask(place), "!orders")
    await with_takeover_at(stage, with_mask(place), "!orders", "guardrail")
    await stage.stop_at(with_mask(place), await stage.ask("!orders"), "guardrail")
    await stage.turn(runs())
    assert await results(stage) == ["Customer(password='***')"] * 2 + [WITHHELD]
    assert SECRET not in str(requests())


async def test_a_changed_message_fails_the_run(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        run.messages[0]["content"] = "***"
        await invoke(run, assistant())

    assert (type((await stage.turn(agent, status="failed")).error), requests()) == (TypeError, [])
