"""Pydantic AI with `transport_for`. test_example.py kills the recipes of level 18."""

from typing import Any

import httpx2
import pytest
from libraries import FORMATS, KEY, Model, Providers, call

import ledger
from runlog.models import bind_to_run, durable_tool
from stage import Stage

pydantic_ai = pytest.importorskip("pydantic_ai")

from pydantic_ai.models import infer_model  # noqa: E402
from pydantic_ai.providers import infer_provider_class  # noqa: E402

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
