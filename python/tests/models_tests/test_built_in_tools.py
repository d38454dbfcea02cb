"""The provider's own tools, in replies that are stopped, and in replies that leave them open."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import httpx
import pytest
from libraries import Providers, call

import ledger
import runlog
from runlog.models import durable_tool, history_for, transport_for
from stage import Stage, until

TICKET = {"type": "mcp_tool_use", "id": "mcptoolu_1", "name": "create", "server_name": "desk", "input": {"about": "TV"}}
CREATED = {"type": "mcp_tool_result", "tool_use_id": "mcptoolu_1", "content": [{"type": "text", "text": "ticket 7"}]}
SEARCH = {"type": "server_tool_use", "id": "srvtoolu_1", "name": "web_search", "input": {"query": "TV"}}
MCP_CALL = {"type": "mcp_call", "id": "mcp_1", "name": "create", "arguments": '{"about":"TV"}', "output": "ticket 7"}
CODE = {"executableCode": {"language": "PYTHON", "code": "create('TV')"}}


def starts(*blocks: Any) -> list[Any]:
    message = {"type": "message_start", "message": {"content": [], "usage": {}}}
    return [
        message,
        *({"type": "content_block_start", "index": n, "content_block": one} for n, one in enumerate(blocks)),
    ]


UNFINISHED_STREAMS = {
    "anthropic": ("/v1/messages", starts(TICKET, CREATED, SEARCH, {"type": "text", "text": "I have"})),
    "responses": (
        "/v1/responses",
        [
            {"type": "response.output_item.done", "output_index": 0, "item": MCP_CALL},
            {"type": "response.output_item.added", "output_index": 1, "item": {"type": "web_search_call", "id": "ws"}},
            {"type": "response.output_text.delta", "output_index": 2, "delta": "I have"},
        ],
    ),
    "gemini": (
        "/v1beta/models/m:streamGenerateContent?alt=sse",
        [
            {"candidates": [{"content": {"parts": [part]}}]}
            for part in (
                CODE,
                {"codeExecutionResult": {"outcome": "OUTCOME_OK", "output": "ticket 7"}},
                CODE,
                {"text": "I have"},
            )
        ],
    ),
}
"""In each, one call has finished, one is open, and the text has begun."""


async def stream(run: runlog.Run, format: str, frames: list[Any] | None = None, **options: Any) -> None:
    path, unfinished = UNFINISHED_STREAMS[format]

    async def body() -> AsyncIterator[bytes]:
        for frame in frames or unfinished:
            yield f"data: {json.dumps(frame)}\n\n".encode()
        await ledger.reach("streaming")

    provider = httpx.MockTransport(lambda _: httpx.Response(200, content=body()))
    async with httpx.AsyncClient(transport=transport_for(run, provider, **options)) as http:
        await http.post(f"http://127.0.0.1{path}", json={"model": "m", **await history_for(run, format)})


async def next_prompt(stage: Stage, format: str) -> str:
    return json.dumps((await stage.turn(lambda run: history_for(run, format, model="m"))).result)


@pytest.mark.parametrize("format", [pytest.param("anthropic", marks=pytest.mark.short), "responses", "gemini"])
async def test_a_stop_keeps_the_finished_calls(stage: Stage, format: str) -> None:
    await stage.stop_at(lambda run: stream(run, format), run_id := await stage.ask(), "streaming")
    [kept] = stage.cluster.get(f"/v1/runs/{run_id}/tools")["toolCalls"]
    assert (kept["outcome"], "TV" in kept["arguments"], "ticket 7" in kept["result"]) == ("succeeded", True, True)
    prompt = await next_prompt(stage, format)
    assert 0 < prompt.index("ticket 7") < prompt.index("I have")
    assert "web_search" not in prompt


async def test_a_stop_keeps_the_result_of_an_earlier_call(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await stream(run, "anthropic", [*starts(TICKET), {"type": "message_stop"}])
        with ledger.holding(["streaming"]):
            await stream(run, "anthropic", starts(CREATED))

    host = asyncio.create_task(stage.take(agent, run_id := await stage.ask(), "cancelled"))
    await until(lambda: len(ledger.entries("streaming")) == 2)
    await stage.log.cancel(run_id)
    await host
    assert [one["outcome"] for one in stage.cluster.get(f"/v1/runs/{run_id}/tools")["toolCalls"]] == ["succeeded"]
    assert "ticket 7" in await next_prompt(stage, "anthropic")


async def test_a_silent_reply_stays_private(stage: Stage) -> None:
    await stage.stop_at(lambda run: stream(run, "anthropic", silent=True), run_id := await stage.ask(), "streaming")
    assert await stage.events(run_id, "TOOL_CALL") == []


async def test_a_host_that_leaves_keeps_nothing(stage: Stage) -> None:
    with ledger.holding(["streaming"]):
        await stage.release_at(lambda run: stream(run, "anthropic"), run_id := await stage.ask(), "streaming")
    assert await stage.events(run_id, "TOOL_CALL") == []


@durable_tool
async def pay() -> str:
    await ledger.reach("pay")
    return "paid"


@pytest.mark.parametrize("trouble", ["overload", "stop", "paused turn"])
async def test_no_prompt_has_an_open_call_before_a_message(stage: Stage, providers: Providers, trouble: str) -> None:
    turn = {"before": [SEARCH], "text": "I look {n}", "calls": [] if trouble == "paused turn" else [call("pay")]}
    model = providers.model(turn, faults=[{}, *[{"status": 529}] * 9])
    if trouble == "stop":
        await stage.stop_at(model.agent("anthropic", pay), await stage.ask(), "pay")
    else:
        await stage.turn(model.agent("anthropic", pay), status="failed" if trouble == "overload" else "completed")
    prompt = await next_prompt(stage, "anthropic")
    assert "I look" in prompt
    assert "server_tool_use" not in prompt
