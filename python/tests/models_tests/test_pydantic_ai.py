"""Pydantic AI with `transport_for`. test_example.py kills the example of the guide."""

import asyncio
from typing import Any

import httpx2
import pytest
from libraries import FORMATS, KEY, Model, Providers, call

import ledger
from guide_to_models import APPROVALS, OWN_LOOP, PYDANTIC_AI
from runlog.models import bind_to_run, durable_tool
from stage import Stage, resume_input, until

pydantic_ai = pytest.importorskip("pydantic_ai")

from pydantic_ai.models import infer_model  # noqa: E402
from pydantic_ai.providers import infer_provider_class  # noqa: E402

EXAMPLE = OWN_LOOP.removesuffix("asyncio.run(main())\n") + PYDANTIC_AI + APPROVALS
NAMES = {"openai": "openai-chat:m", "responses": "openai-responses:m", "anthropic": "anthropic:m", "gemini": "google:m"}
CALLS = [call("charge", euros=30) | {"id": f"{name}{{n}}"} for name in "ab"]  # only their ids tell them apart
TURNS = ({"reasoning": "Two bills.", "text": "I pay.", "calls": CALLS}, {"text": "Done, {n}."})


async def charge(context: pydantic_ai.RunContext, euros: int) -> str:
    """Charges the card."""
    ledger.note(paid := f"paid {euros} for {context.tool_call_id}")
    return paid


async def reply_of(model: Model, format: str, tool: Any, stream: bool) -> str:
    http = model.http(httpx2.AsyncClient)
    http.timeout = 300
    options = {"base_url": model.url, "api_key": KEY, "http_client": http}
    chosen = infer_model(NAMES[format], lambda name: infer_provider_class(name)(**options))
    agent = pydantic_ai.Agent(chosen, tools=[tool], instructions="Be brief")
    if not stream:
        return (await agent.run("Pay")).output
    async with agent.run_stream_events("Pay") as events:
        return [event async for event in events][-1].result.output


@pytest.mark.parametrize("stream", [True, False])
@pytest.mark.parametrize("format", FORMATS)
async def test_two_hosts_send_the_requests_of_the_framework_alone(
    stage: Stage, providers: Providers, format: str, stream: bool
) -> None:
    alone, durable, tool = providers.model(*TURNS, durable=False), providers.model(*TURNS), durable_tool(charge)
    outcome = await stage.twice(lambda run: reply_of(durable.of(run), format, bind_to_run(tool, run), stream))
    assert sorted(ledger.entries()) == ["paid 30 for a1", "paid 30 for b1"]
    results = {one["toolCallId"]: one["content"] for one in await stage.messages("tool")}
    assert results == {"a1": "paid 30 for a1", "b1": "paid 30 for b1"}

    assert outcome.result == await reply_of(alone, format, charge, stream) == "Done, 2."
    assert [one["body"] for one in durable.requests()] == [one["body"] for one in alone.requests()]


@pytest.mark.parametrize("accident", ["takeover", "retry"])
async def test_the_example_pays_only_the_approved_call_once(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch, accident: str
) -> None:
    model = providers.model(*TURNS, faults=[None, {"hang": 1} if accident == "takeover" else {"status": 400}])
    monkeypatch.setenv("OPENAI_BASE_URL", model.url)
    monkeypatch.setenv("OPENAI_API_KEY", KEY)
    exec(EXAMPLE, example := {"__name__": __name__})
    example["tool_key"] = lambda: ledger.note("paid") or "r1"
    agent = example["agent"]

    await stage.turn(agent, "Pay", "waiting")
    decisions = [resume_input(one, {"approved": one["id"] == "a1"})["resume"][0] for one in await stage.interrupts()]
    run_id = await stage.ask({"resume": decisions})
    if accident == "takeover":
        first = asyncio.create_task(stage.log.record(agent, run_id=run_id))
        await until(lambda: len(model.requests()) == 2 or first.done())
        first.cancel()
        await asyncio.wait([first])
    else:
        await stage.take(agent, run_id, "failed")
        run_id = await stage.log.retry(run_id)
    await stage.take(agent, run_id)
    await stage.turn(agent, "Again", "waiting")

    assert ledger.entries() == ["paid"]
    prompt = model.requests()[-1]["body"]["input"]
    results = {item["call_id"]: item["output"] for item in prompt if "output" in item}
    assert results == {"a1": "Paid 30.0 euros, receipt r1", "b1": '{"status":"denied"}'}
    assert [item["content"] for item in prompt if "role" in item] == ["Pay", "I pay.", "Done, 3.", "Again"]


async def test_the_example_tells_the_model_that_an_approved_call_has_failed(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    model = providers.model(*TURNS)
    monkeypatch.setenv("OPENAI_BASE_URL", model.url)
    monkeypatch.setenv("OPENAI_API_KEY", KEY)
    exec(EXAMPLE, example := {"__name__": __name__})
    example["tool_key"] = lambda: int("no card")

    await stage.turn(example["agent"], "Pay", "waiting")
    decisions = [resume_input(one, {"approved": True})["resume"][0] for one in await stage.interrupts()]
    await stage.turn(example["agent"], {"resume": decisions})
    await stage.turn(example["agent"], "Again", "waiting")
    for request in model.requests()[-2:]:
        assert ["no card" in item["output"] for item in request["body"]["input"] if "output" in item] == [True, True]
    assert await stage.contents("tool") == ["The tool failed."] * 2


@pytest.mark.parametrize("mistake", ["partial", "late", "edited"])
async def test_the_limits_of_the_example_fail_before_a_payment(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch, mistake: str
) -> None:
    monkeypatch.setenv("OPENAI_BASE_URL", providers.model(*TURNS).url)
    monkeypatch.setenv("OPENAI_API_KEY", KEY)
    exec(EXAMPLE, example := {"__name__": __name__})
    example["tool_key"] = lambda: ledger.note("paid")

    await stage.turn(example["agent"], "Pay", "waiting")
    decisions = [resume_input(one, {"approved": True})["resume"][0] for one in await stage.interrupts()]
    if mistake == "late":
        monkeypatch.setenv("OPENAI_BASE_URL", providers.model({"text": "Hello, {n}."}).url)
        await stage.turn(example["agent"], "Hello")
    if mistake == "edited":
        decisions[0]["payload"]["editedArgs"] = {"euros": 1}
    await stage.turn(example["agent"], {"resume": decisions[:1] if mistake == "partial" else decisions}, "failed")
    assert ledger.entries() == []
