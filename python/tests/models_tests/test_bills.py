"""The usage and the cost of calls through `transport_for`. The random chats use the providers' own SDKs."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any

import anthropic
import httpx
import openai
import pytest
from google import genai

import runlog
from cluster import Cluster, free_ports
from random_bills import Chat, check_bills
from runlog.models import transport_for
from seeds import seeds
from stage import Stage, until

MESSAGES = {"model": "m", "messages": []}


def _tier(chat: Chat) -> dict[str, Any]:
    return chat.choice("tier", {}, {"service_tier": "priority"}, {"service_tier": "flex"})


async def _read(reply: Any, is_stream: bool) -> None:
    if is_stream:
        async for _ in reply:
            pass


def _http(sdk: Any, transport: Any) -> Any:
    return sdk.DefaultAsyncHttpxClient(transport=transport)


async def chat_completions(chat: Chat, transport: Any, prompt: str, is_stream: bool) -> None:
    client = openai.AsyncOpenAI(api_key="none", base_url=chat.provider.url, http_client=_http(openai, transport))
    options = _tier(chat) | ({"stream": True, "stream_options": {"include_usage": True}} if is_stream else {})
    messages: Any = [{"role": "user", "content": prompt}]
    await _read(await client.chat.completions.create(model="small", messages=messages, **options), is_stream)


async def responses(chat: Chat, transport: Any, prompt: str, is_stream: bool) -> None:
    client = openai.AsyncOpenAI(api_key="none", base_url=chat.provider.url, http_client=_http(openai, transport))
    input: Any = [{"role": "user", "content": prompt}]
    await _read(await client.responses.create(model="small", input=input, stream=is_stream, **_tier(chat)), is_stream)


async def claude(chat: Chat, transport: Any, prompt: str, is_stream: bool) -> None:
    http = _http(anthropic, transport)
    client = anthropic.AsyncAnthropic(api_key="none", base_url=chat.provider.url, http_client=http)
    cache = chat.choice("cache", {}, *({"cache_control": {"type": "ephemeral", "ttl": ttl}} for ttl in ("5m", "1h")))
    messages: Any = [{"role": "user", "content": [{"type": "text", "text": prompt, **cache}]}]
    reply = await client.messages.create(model="small", max_tokens=1000, messages=messages, stream=is_stream)
    await _read(reply, is_stream)


async def gemini(chat: Chat, transport: Any, prompt: str, is_stream: bool) -> None:
    options: Any = {"base_url": chat.provider.url, "httpx_async_client": httpx.AsyncClient(transport=transport)}
    client = genai.Client(api_key="none", http_options=options)
    generate = client.aio.models.generate_content_stream if is_stream else client.aio.models.generate_content
    await _read(await generate(model="small", contents=prompt), is_stream)


@pytest.mark.short
@pytest.mark.parametrize("call", [chat_completions, responses, claude, gemini])
async def test_the_cost_is_the_bill_or_incomplete(priced_cluster: Cluster, call: Any) -> None:
    def agent_for(chat: Chat) -> Any:
        options: Any = {"retry": {"attempts": 2, "delay": 0}}

        async def agent(run: runlog.Run) -> None:
            await call(chat, transport_for(run, **options), "Plan", chat.choice("first", True, False))
            await run.step("pause", chat.between_calls)
            await run.step("inner", lambda step: call(chat, transport_for(step, **options), "Write", True))

        return agent

    await check_bills(priced_cluster, seeds(18), agent_for)


def _calls(stage: Stage, run_id: str) -> list[dict[str, Any]]:
    """Returns the last record of each model call."""
    records = stage.cluster.step_records(run_id)
    return [*{record["modelCall"]: record for record in records if "modelCall" in record}.values()]


async def test_early_counts_are_stored_while_the_reply_goes_on(stage: Stage) -> None:
    async def stream() -> AsyncIterator[bytes]:
        yield b'data: {"type":"message_start","message":{"usage":{"input_tokens":9,"output_tokens":1}}}\n\n'
        await asyncio.Event().wait()

    async def agent(run: runlog.Run) -> None:
        provider = httpx.MockTransport(lambda _: httpx.Response(200, content=stream()))
        await httpx.AsyncClient(transport=transport_for(run, provider)).post("http://127.0.0.1/messages", json=MESSAGES)

    host = asyncio.create_task(stage.take(agent, run_id := await stage.ask(), "cancelled"))
    await until(lambda: [one for one in _calls(stage, run_id) if one["pending"][0].get("inputTokens") == 9])
    await stage.log.cancel(run_id)
    await host
    [call] = _calls(stage, run_id)
    assert (call["usage"][0]["inputTokens"], call["partial"]) == (9, True)


async def test_a_request_without_a_connection_is_free(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        http = httpx.AsyncClient(transport=transport_for(run, retry={"attempts": 2, "delay": 0}, silent=True))
        await http.post(f"http://127.0.0.1:{free_ports(1)[0]}/messages", json=MESSAGES)

    assert [call["usage"] for call in _calls(stage, (await stage.turn(agent)).run_id)] == [[], []]


@pytest.mark.parametrize("way", ["async", "blocking", "reported"])
async def test_embeddings_in_a_step_count_once(stage: Stage, way: str) -> None:
    reply = {"model": "e", "data": [{"embedding": [1.0], "index": 0}], "usage": {"prompt_tokens": 9, "total_tokens": 9}}
    provider = httpx.MockTransport(lambda _: httpx.Response(200, json=reply))
    url, request = "http://127.0.0.1/v1/embeddings", {"model": "e", "input": "Tides"}

    async def search(step: runlog.Step) -> None:
        transport = transport_for(step, provider)
        if way == "blocking":
            response = await asyncio.to_thread(httpx.Client(transport=transport).post, url, json=request)
        else:
            response = await httpx.AsyncClient(transport=transport).post(url, json=request)
        assert response.json() == reply
        if way == "reported":
            step.usage({"model": "e", "inputTokens": 9})

    run_id = (await stage.turn(lambda run: run.step("search", search))).run_id
    own = stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]
    assert (own["inputTokens"], own["complete"]) == (9, True)


@pytest.mark.parametrize(("status", "is_complete"), [(429, True), (200, False), (None, False)])
async def test_embeddings_without_counts(stage: Stage, status: int | None, is_complete: bool) -> None:
    def provider(_: httpx.Request) -> httpx.Response:
        if status is None:
            raise httpx.ReadError("The connection has broken")
        return httpx.Response(status, json={})

    async def search(step: runlog.Step) -> None:
        http = httpx.AsyncClient(transport=transport_for(step, httpx.MockTransport(provider)))
        with suppress(httpx.ReadError):
            await http.post("http://127.0.0.1/v1/embeddings", json={"model": "e"})

    run_id = (await stage.turn(lambda run: run.step("search", search))).run_id
    assert stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["complete"] == is_complete


async def test_a_background_response_is_pending_until_a_poll_finds_its_end(stage: Stage) -> None:
    queued = {"id": "resp_1", "status": "queued", "output": []}
    finished = queued | {"status": "completed", "usage": {"input_tokens": 9, "output_tokens": 1}}
    replies = iter([queued, queued, finished, finished])
    provider = httpx.MockTransport(lambda _: httpx.Response(200, json=next(replies)))

    async def agent(run: runlog.Run) -> None:
        http = httpx.AsyncClient(transport=transport_for(run, provider), base_url="http://127.0.0.1")
        await http.post("/responses", json={"model": "m", "input": "Research", "background": True})
        await http.get("/responses/resp_1")
        if run._execution.held_run.epoch == 1:
            return run._execution.held_run.release("a deploy")
        for _ in range(2):
            await http.get("/responses/resp_1")

    await stage.take(agent, run_id := await stage.ask(), "released")
    assert ["pending" in call for call in _calls(stage, run_id)] == [False, True]
    await stage.take(agent, run_id)
    assert [[entry["inputTokens"] for entry in call["usage"]] for call in _calls(stage, run_id)] == [[], [9]]
    assert (await stage.events(run_id, "RUN_FINISHED"))[0]["usage"][0]["inputTokens"] == 9
