"""A guardrail can mask what it checks in place, and allow it. Nobody then gets the original, on any host."""

import asyncio
import json
import uuid
from dataclasses import dataclass
from datetime import date
from typing import Any

import pytest
from agents import (
    Agent,
    GuardrailFunctionOutput,
    InputGuardrail,
    OutputGuardrail,
    Runner,
    ToolGuardrailFunctionOutput,
    ToolOutputGuardrail,
    ToolOutputText,
    function_tool,
)
from assistant import assistant, requests
from provider import Provider

import ledger
import runlog
from runlog._events import WITHHELD
from runlog.openai_agents import invoke
from stage import Stage, resume_input

IBAN = "DE02120300000000202051"


@dataclass
class Account:
    iban: str


class Table:
    """Like a data frame, it has state that no other host can restore."""

    def __init__(self, iban: str) -> None:
        self.iban, self.ready = iban, asyncio.Event()

    def __repr__(self) -> str:
        return f"| {self.iban} |"


class Row(dict[str, str]):
    pass


def mask_rows(output: Any, mask: str) -> None:
    for row in output:
        if isinstance(row, Account):
            row.iban = mask
        elif isinstance(row, Row):
            row["iban"] = mask


KINDS: dict[str, tuple[Any, Any]] = {
    "json": (lambda: {"iban": IBAN}, lambda output, mask: output.update(iban=mask)),
    "dataclass": (lambda: Account(IBAN), lambda output, mask: setattr(output, "iban", mask)),
    "becomes json": (
        lambda: {"iban": (IBAN, date(2020, 1, 2))},
        lambda output, mask: output.update(iban=mask),
    ),
    "parts": (lambda: [ToolOutputText(text=IBAN)], lambda output, mask: setattr(output[0], "text", mask)),
    "large": (lambda: [Account(IBAN) for _ in range(1500)], mask_rows),
    "subclass": (lambda: [Row(iban=IBAN)], mask_rows),
    "opaque": (lambda: Table(IBAN), lambda output, mask: setattr(output, "iban", mask)),
}


def bank(kind: str = "json", *, needs_approval: bool = False, **members: Any) -> Agent[Any]:
    """The second of three guardrails masks the output. All three have one name."""
    make, change = KINDS[kind]

    def account() -> Any:
        ledger.note("account")
        return make()

    def mask(data: Any) -> ToolGuardrailFunctionOutput:
        ledger.note(hidden := f"mask {uuid.uuid4()}")
        change(data.output, hidden)
        return ToolGuardrailFunctionOutput.allow()

    async def judge(_: Any) -> ToolGuardrailFunctionOutput:
        await ledger.reach("judge")
        return ToolGuardrailFunctionOutput.allow()

    async def first(_: Any) -> ToolGuardrailFunctionOutput:
        await ledger.reach("first")
        return ToolGuardrailFunctionOutput.allow()

    functions = [first, mask, judge]
    guardrails = [ToolOutputGuardrail(function, name="check") for function in functions]
    tool = function_tool(account, tool_output_guardrails=guardrails, needs_approval=needs_approval)
    return assistant(tools=[tool], **members)


async def banker(run: runlog.Run) -> None:
    await invoke(run, bank())


async def table_banker(run: runlog.Run) -> None:
    await invoke(run, bank("opaque"))


def heard(request: dict[str, Any]) -> list[Any]:
    return [item["output"] for item in request["input"] if "output" in item]


async def check_next_turn(stage: Stage, agent: Any) -> None:
    """The chat and the next prompt have the result that the model has got last."""
    [result] = heard(requests()[-1])
    await stage.turn(agent, "Thanks")
    assert heard(requests()[-1]) == [result]
    [shown] = await stage.messages("tool")
    assert ledger.entries("mask")[-1] in str(result)
    assert ledger.entries("mask")[-1] in shown["content"]
    assert "failed" not in shown.get("metadata", {})
    events = [await stage.events(run["runId"]) for run in (await stage.log.thread(stage.thread_id))["runs"]]
    assert IBAN not in json.dumps([requests(), events])
    assert ledger.entries("account") == ["account"]


@pytest.mark.parametrize("point", [None, "first", "judge", "model 2"])
@pytest.mark.parametrize("kind", [pytest.param("json", marks=pytest.mark.short), *[*KINDS][1:]])
async def test_a_masked_output_with_a_takeover(stage: Stage, kind: str, point: str | None) -> None:
    agent, run_id = lambda run: invoke(run, bank(kind)), await stage.ask("!account")
    if point:
        with ledger.holding([point]):
            await stage.release_at(agent, run_id, point)
    await stage.take(agent, run_id)
    if kind == "opaque" and point in ("first", "judge"):
        await check_withheld(stage, agent)
    else:
        await check_next_turn(stage, agent)
        assert len(ledger.entries("mask")) == 1


async def check_withheld(stage: Stage, agent: Any) -> None:
    await stage.turn(agent, "Thanks")
    assert all(heard(request) == [WITHHELD] for request in requests()[1:])
    assert (await stage.contents("tool"))[-1] == WITHHELD
    assert IBAN not in json.dumps(await stage.messages())
    assert ledger.entries("account") == ["account"]


async def test_an_output_above_the_limit_is_withheld(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog.openai_agents._tool_output_codec._MAX_CHECKED_BYTES", 0)
    agent, run_id = lambda run: invoke(run, bank("large")), await stage.ask("!account")
    for point in ("first", "model 2"):
        with ledger.holding([point]):
            await stage.release_at(agent, run_id, point)
    await stage.take(agent, run_id)
    await check_withheld(stage, agent)


@pytest.mark.parametrize("kind", ["large", "opaque"])
@pytest.mark.parametrize("reopens", [False, True])
async def test_a_run_fails_before_the_mask(stage: Stage, kind: str, *, reopens: bool) -> None:
    def fails(_: Any) -> ToolGuardrailFunctionOutput:
        raise ConnectionError

    broken, desk = bank(kind, needs_approval=reopens), bank(kind, needs_approval=reopens)
    broken.tools[0].tool_output_guardrails[0].guardrail_function = fails
    agent, input = lambda run: invoke(run, desk), "!account"
    if reopens:
        await stage.turn(agent, input, "waiting")
        input = resume_input(*await stage.interrupts(), {"approved": True})
    failed = await stage.turn(lambda run: invoke(run, broken), input, "failed")
    await stage.take(agent, await (stage.ask(input) if reopens else stage.log.retry(failed.run_id)))
    [result] = heard(requests()[-1])
    assert (WITHHELD if kind == "opaque" else ledger.entries("mask")[0]) in result
    assert IBAN not in json.dumps([requests(), await stage.messages()])
    assert ledger.entries("account") == ["account"]


async def test_a_reopened_interrupt_keeps_a_text_that_has_passed(stage: Stage) -> None:
    passes = ToolOutputGuardrail(lambda _: ToolGuardrailFunctionOutput.allow())
    tool = function_tool(lambda: Table("1"), name_override="read", tool_output_guardrails=[passes], needs_approval=True)

    async def agent(run: runlog.Run, **config: Any) -> None:
        await invoke(run, assistant(tools=[tool]), run_config=config)

    await stage.turn(agent, "!read", "waiting")
    approval = resume_input(*await stage.interrupts(), {"approved": True})
    await stage.turn(lambda run: agent(run, call_model_input_filter=fails_after_a_result), approval, "failed")
    await stage.turn(agent, approval)
    assert heard(requests()[-1]) == await stage.contents("tool") == ["| 1 |"]


@pytest.mark.parametrize(("output_type", "status"), [(Account, "failed"), (None, "completed")])
async def test_a_final_output_without_its_types(stage: Stage, output_type: Any, status: str) -> None:
    async def judge(*_: Any) -> GuardrailFunctionOutput:
        await ledger.reach("judge")
        return GuardrailFunctionOutput(None, False)

    desk = assistant(
        tools=[function_tool(lambda: Table(IBAN), name_override="read")],
        tool_use_behavior="stop_on_first_tool",
        output_type=output_type,
        output_guardrails=[OutputGuardrail(judge)],
    )
    run_id = await stage.ask("!read")
    with ledger.holding(["judge"]):
        await stage.release_at(lambda run: invoke(run, desk), run_id, "judge")
    await stage.take(lambda run: invoke(run, desk), run_id, status)
    assert await stage.contents("tool") == [WITHHELD if output_type else f"| {IBAN} |"]


def fails_after_a_result(data: Any) -> Any:
    if "output" in data.model_data.input[-1]:
        raise ConnectionError
    return data.model_data


@pytest.mark.parametrize("kind", ["json", "opaque"])
async def test_a_retry(stage: Stage, kind: str) -> None:
    config = {"call_model_input_filter": fails_after_a_result}
    failed = await stage.turn(lambda run: invoke(run, bank(kind), run_config=config), "!account", "failed")
    await stage.take(agent := lambda run: invoke(run, bank(kind)), await stage.log.retry(failed.run_id))
    await check_next_turn(stage, agent)


@pytest.mark.parametrize(("point", "result"), [("judge", "withheld"), ("model 2", "mask ")])
async def test_a_stop(stage: Stage, point: str, result: str) -> None:
    await stage.stop_at(banker, await stage.ask("!account"), point)
    await stage.turn(banker, "Thanks")
    assert result in heard(requests()[-1])[0]
    assert IBAN not in json.dumps([requests(), await stage.messages()])


@pytest.mark.parametrize("approved", [True, False])
@pytest.mark.parametrize("kind", ["json", "dataclass", "opaque"])
async def test_a_reopened_interrupt(stage: Stage, kind: str, *, approved: bool) -> None:
    async def agent(run: runlog.Run, **config: Any) -> None:
        await invoke(run, bank(kind, needs_approval=True), run_config=config)

    await stage.turn(agent, "!account", "waiting")
    approval = resume_input(*await stage.interrupts(), {"approved": True})
    await stage.turn(lambda run: agent(run, call_model_input_filter=fails_after_a_result), approval, "failed")
    run_id = await stage.ask(resume_input(*await stage.interrupts(), {"approved": approved}))
    with ledger.holding(["model 2"]):
        await stage.release_at(agent, run_id, "model 2")
    await stage.take(agent, run_id)
    await stage.turn(agent, "Thanks")
    assert all("mask " in heard(request)[0] for request in requests()[1:])
    assert IBAN not in json.dumps([requests(), await stage.messages()])
    assert ledger.entries("account") == ["account"]


async def test_an_output_that_can_be_final(stage: Stage) -> None:
    passes = OutputGuardrail(lambda *_: GuardrailFunctionOutput(None, False))
    desk = bank(tool_use_behavior="stop_on_first_tool", output_guardrails=[passes])
    run_id = await stage.ask("!account")
    with ledger.holding(["judge"]):
        await stage.release_at(lambda run: invoke(run, desk), run_id, "judge")
    outcome = await stage.take(lambda run: invoke(run, desk), run_id)
    [shown], [mask] = await stage.messages("tool"), ledger.entries("mask")
    assert (json.loads(shown["content"]), shown["metadata"]) == ({"iban": mask}, {"openai-agents": {"json": True}})
    assert mask in outcome.result.final_output


@pytest.mark.parametrize("point", ["first", "model 2"])
async def test_a_tool_of_an_inner_agent(stage: Stage, point: str) -> None:
    @function_tool
    async def clerk() -> str:
        return (await Runner.run(bank("opaque"), "!account")).final_output

    agent, run_id = lambda run: invoke(run, assistant(tools=[clerk])), await stage.ask("!clerk")
    with ledger.holding([point]):
        await stage.release_at(agent, run_id, point)
    await stage.take(agent, run_id)
    assert heard(requests()[-2]) == [WITHHELD if point == "first" else f"| {ledger.entries('mask')[0]} |"]


async def test_an_unchanged_output_keeps_its_record(stage: Stage) -> None:
    def assigns(data: Any) -> ToolGuardrailFunctionOutput:
        data.output = "The SDK ignores this"
        return ToolGuardrailFunctionOutput.allow()

    tool = function_tool(lambda: {"a": 1}, name_override="read", tool_output_guardrails=[ToolOutputGuardrail(assigns)])
    outcome = await stage.turn(lambda run: invoke(run, assistant(tools=[tool])), "!read")
    [record] = [one for one in stage.cluster.step_records(outcome.run_id) if "%guardrail" in one.get("step", "")]
    assert record["value"] == {"verdict": {"type": "allow"}, "object": None}
    assert (await stage.contents("tool"), heard(requests()[-1])) == (['{"a":1}'], ["{'a': 1}"])


async def test_a_masked_input(stage: Stage) -> None:
    def mask(_context: Any, _agent: Any, input: Any) -> GuardrailFunctionOutput:
        input[-1]["content"] = input[-1]["content"].replace(IBAN, "****")
        return GuardrailFunctionOutput(None, False)

    desk = assistant(input_guardrails=[InputGuardrail(mask, run_in_parallel=False)])
    run_id = await stage.ask(f"!weather {IBAN}")
    with ledger.holding(["model 2"]):
        await stage.release_at(lambda run: invoke(run, desk), run_id, "model 2")
    await stage.take(lambda run: invoke(run, desk), run_id)
    assert [request["input"][0]["content"] for request in requests()] == ["!weather ****"] * 3


async def test_a_masked_final_output(stage: Stage) -> None:
    def mask(_context: Any, _agent: Any, output: Account) -> GuardrailFunctionOutput:
        output.iban = str(uuid.uuid4())
        return GuardrailFunctionOutput(None, False)

    model = Provider(ledger.reach).model("bank", {"Hello": json.dumps({"response": {"iban": IBAN}})})
    desk = Agent("bank", model=model, output_type=Account, output_guardrails=[OutputGuardrail(mask)])

    async def agent(run: runlog.Run) -> str:
        return (await invoke(run, desk)).final_output.iban

    assert (await stage.twice(agent)).result != IBAN
