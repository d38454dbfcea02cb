"""Guardrails that are slow, that raise, or that an earlier version has run."""

import asyncio
from typing import Any

import pytest
from agents import GuardrailFunctionOutput, InputGuardrailTripwireTriggered, input_guardrail
from assistant import assistant, requests

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import Stage, until


@pytest.mark.parametrize("error", [InputGuardrailTripwireTriggered, ConnectionError])
async def test_nothing_of_the_reply_appears_before_a_slow_guardrail(stage: Stage, error: type[Exception]) -> None:
    @input_guardrail
    async def slow(*_: Any) -> GuardrailFunctionOutput:
        await until(lambda: ledger.entries("model 1"))
        if error is ConnectionError:
            raise ConnectionError
        return GuardrailFunctionOutput(None, True)

    outcome = await stage.turn(lambda run: invoke(run, assistant(input_guardrails=[slow])), "!weather", "failed")
    assert isinstance(outcome.error, error)
    assert {event["type"] for event in await stage.events(outcome.run_id)} == {"RUN_STARTED", "RAW", "RUN_ERROR"}
    assert ledger.entries("weather") == []


async def test_a_new_host_gets_the_verdict_that_the_agent_has_caught(stage: Stage) -> None:
    @input_guardrail
    async def once(*_: Any) -> GuardrailFunctionOutput:
        await until(lambda: ledger.entries("model 1"))
        ledger.note("check")
        return GuardrailFunctionOutput({"topic": "homework"}, len(ledger.entries("check")) == 1)

    async def agent(run: runlog.Run) -> Any:
        with pytest.raises(InputGuardrailTripwireTriggered) as caught:
            await invoke(run, assistant(input_guardrails=[once]))
        await run.step("sorry", lambda step: step.text("Sorry."))
        return caught.value.guardrail_result.output.output_info

    assert (await stage.twice(agent)).result == {"topic": "homework"}
    assert (await stage.contents("assistant"), len(requests())) == (["Sorry."], 1)


async def test_a_run_continues_whose_guardrails_were_no_steps(stage: Stage) -> None:
    @input_guardrail(run_in_parallel=False)
    def passes(*_: Any) -> GuardrailFunctionOutput:
        return GuardrailFunctionOutput(None, False)

    async def agent(run: runlog.Run) -> None:
        await invoke(run, assistant(input_guardrails=[passes] if run.taken_over else []))
        ledger.note("answered")
        if not run.taken_over:
            await asyncio.Event().wait()

    run_id = await stage.ask()
    await stage.release_at(agent, run_id, "answered")
    await stage.take(agent, run_id)
    assert len(requests()) == 1
