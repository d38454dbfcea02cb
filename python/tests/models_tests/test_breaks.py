"""Which errors of the real clients, and of LangChain's models around them, mean that a stream has broken."""

import asyncio
import contextlib
import json
import re
from collections.abc import AsyncIterator
from typing import Any

import anthropic
import openai
import pytest
from google import genai

from runlog._breaks import is_broken_stream

HI: Any = [{"role": "user", "content": "Hi"}]
MESSAGE = {"id": "m", "model": "m", "role": "assistant", "content": [], "usage": {"input_tokens": 1}}

EVENTS: dict[str, tuple[Any, Any]] = {
    "completions": (
        {"choices": [{"index": 0, "delta": {"role": "assistant", "content": "He"}}]},
        {"error": {"type": "server_error", "message": "try again"}},
    ),
    "responses": (
        {"type": "response.output_text.delta", "output_index": 0, "content_index": 0, "item_id": "m", "delta": "He"},
        {"type": "error", "code": "server_error", "message": "try again"},
    ),
    "messages": (
        {"type": "message_start", "message": MESSAGE},
        {"type": "error", "error": {"type": "overloaded_error", "message": "try again"}},
    ),
    "streamGenerateContent": (
        {"candidates": [{"content": {"role": "model", "parts": [{"text": "He"}]}}]},
        {"error": {"code": 503, "status": "UNAVAILABLE", "message": "try again"}},
    ),
}
"""The first event and the error event of each API, by the end of its path."""


def sse(event: Any) -> str:
    return (f"event: {event['type']}\n" if "type" in event else "") + f"data: {json.dumps(event)}\n\n"


def response_with(fault: str, first: Any, error: Any) -> bytes:
    status, body, missing = {
        "rejected": (400, json.dumps(error), 0),
        "overloaded": (503, json.dumps(error), 0),
        "error event": (200, sse(first) + sse(error), 0),
        "cut line": (200, sse(first) + sse(first)[:-9] + "\n\n", 0),
    }.get(fault, (200, sse(first), 1))
    head = f"HTTP/1.1 {status} -\r\nContent-Type: text/event-stream\r\nContent-Length: {len(body) + missing}"
    return b"" if fault == "no response" else f"{head}\r\n\r\n{body}".encode()


@contextlib.asynccontextmanager
async def provider(fault: str) -> AsyncIterator[str]:
    ended = asyncio.Event()

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        await reader.readexactly(int(re.findall(r"content-length: (\d+)", head.lower())[0]))
        writer.write(response_with(fault, *next(EVENTS[api] for api in EVENTS if api in head.split()[1])))
        if fault in ("stall", "no response"):
            await ended.wait()
        writer.close()

    async with await asyncio.start_server(respond, "127.0.0.1", start_serving=fault != "unreachable") as server:
        try:
            yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        finally:
            ended.set()


async def stream_of(client: str, url: str, **options: Any) -> AsyncIterator[Any]:
    options |= {"api_key": "none", "base_url": url, "max_retries": 0}
    if client == "openai":
        return await openai.AsyncOpenAI(**options).chat.completions.create(model="m", messages=HI, stream=True)
    if client == "anthropic":
        messages = anthropic.AsyncAnthropic(**options).messages
        return await messages.create(model="m", messages=HI, max_tokens=1, stream=True)
    if client == "google":
        return stream_of_google(url)
    module, _, name = client.partition(".")
    model = getattr(pytest.importorskip(module), name)
    if "stream_chunk_timeout" in options.keys() - model.model_fields.keys():
        pytest.skip("this version has no errors of its own for streams")
    return model(model="m", **options).astream("Hi")


async def stream_of_google(url: str) -> AsyncIterator[Any]:
    client = genai.Client(api_key="none", http_options={"base_url": url})
    async for chunk in await client.aio.models.generate_content_stream(model="m", contents="Hi"):
        yield chunk


async def breaks(client: str, fault: str, **options: Any) -> bool:
    has_begun = False
    async with provider(fault) as url:
        try:
            async for _ in await stream_of(client, url, **options):
                has_begun = True
        except Exception as error:
            return is_broken_stream(error, has_begun=has_begun)
    pytest.fail("the stream has not failed")


OF_LANGCHAIN = ["langchain_openai.ChatOpenAI", "langchain_anthropic.ChatAnthropic"]
WITH_RETRIES = ["openai", "anthropic", *OF_LANGCHAIN]
CLIENTS = [*WITH_RETRIES, "google", "langchain_google_genai.ChatGoogleGenerativeAI"]


@pytest.mark.parametrize("client", CLIENTS)
async def test_only_an_accepted_request_can_break(client: str) -> None:
    before, after = ["unreachable", "rejected", "overloaded"], ["closed", "cut line", "error event"]
    assert [fault for fault in before + after if await breaks(client, fault)] == after


@pytest.mark.parametrize("client", WITH_RETRIES)
async def test_a_request_without_a_response_is_left_to_the_client(client: str) -> None:
    assert not await breaks(client, "no response", timeout=0.05)


@pytest.mark.parametrize("client", OF_LANGCHAIN)
async def test_a_stalled_stream_is_broken(client: str) -> None:
    assert await breaks(client, "stall", stream_chunk_timeout=0.05)


async def test_a_server_error_in_a_stream_of_responses_is_a_break() -> None:
    assert await breaks(OF_LANGCHAIN[0], "error event", use_responses_api=True, stream_chunk_timeout=None)
