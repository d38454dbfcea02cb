"""A provider with the four model APIs that keeps its own bill. It knows nothing of runlog.

It draws the counts of each call, and bills a call in full as soon as its reply begins.
"""

import asyncio
import json
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]

_DOLLARS_PER_INPUT_TOKEN = {"small": 1e-6, "large": 5e-6}
# By the name in the file: how many input tokens one token of a kind is worth.
_WORTH = {
    "input_cost_per_token": 1,
    "output_cost_per_token": 4,
    "cache_read_input_token_cost": 0.1,
    "cache_creation_input_token_cost": 1.25,
    "cache_creation_input_token_cost_above_1hr": 2,
}
_FACTORS = {"": 1, "_priority": 2, "_flex": 0.5, "_above_200k_tokens": 3}
_DOLLARS_PER_SEARCH = 0.01

PRICE_FILE = {
    model: {
        name + suffix: dollars * worth * factor for name, worth in _WORTH.items() for suffix, factor in _FACTORS.items()
    }
    | {
        "search_context_cost_per_query": {
            f"search_context_size_{size}": _DOLLARS_PER_SEARCH for size in ("low", "medium", "high")
        },
        "web_search_billing_unit": "per_query",
    }
    for model, dollars in _DOLLARS_PER_INPUT_TOKEN.items()
}


@dataclass
class Pass:
    """What one model has done for a call."""

    model: str
    fresh: int
    output: int
    tier: str = ""
    reasoning: int = 0
    cache_reads: int = 0
    short_writes: int = 0
    long_writes: int = 0
    searches: int = 0

    @property
    def input(self) -> int:
        return self.fresh + self.cache_reads + self.short_writes + self.long_writes

    @property
    def dollars(self) -> float:
        counts = (self.fresh, self.output, self.cache_reads, self.short_writes, self.long_writes)
        factor = _FACTORS["_above_200k_tokens" if self.input > 200_000 else self.tier and f"_{self.tier}"]
        tokens = sum(count * worth for count, worth in zip(counts, _WORTH.values(), strict=True))
        return tokens * factor * _DOLLARS_PER_INPUT_TOKEN[self.model] + self.searches * _DOLLARS_PER_SEARCH


class BillingProvider:
    """`fault` is asked for each request. It returns None or one of these:

    - `overloaded`: an HTTP error, which is free.
    - `cut`: the connection ends in the middle of the reply.
    - `no counts`: the reply is whole, but has no usage.
    - a coroutine, which is awaited in the middle of the reply. Then the connection ends.

    `hidden` says what the client's library drops from a `stream` or a `body`, as in "stream: tier". Then the provider
    does as the request says. It still asks an advisor whose counts are hidden.
    """

    def __init__(self, rng: random.Random, fault: Callable[[], Any], hidden: Collection[str] = ()) -> None:
        self._rng, self._fault, self._hidden = rng, fault, hidden
        self.passes: list[Pass] = []
        self.has_hidden_advisor = False
        self.url = ""

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        tasks: list[asyncio.Task[None]] = []
        server = await asyncio.start_server(
            lambda *streams: tasks.append(asyncio.create_task(self._serve(*streams))), "127.0.0.1"
        )
        self.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with server:
            yield
            await asyncio.gather(*tasks)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with suppress(asyncio.IncompleteReadError):
                head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
                length = int(head.partition("content-length:")[2].split()[0])
                await self._respond(head.split()[1], json.loads(await reader.readexactly(length)), writer)
        finally:
            writer.close()

    async def _respond(self, path: str, request: Json, writer: asyncio.StreamWriter) -> None:
        fault: str | Awaitable[None] | None = self._fault()
        if fault == "overloaded":
            body = b'{"error": {"code": 503, "type": "overloaded_error", "message": "Busy"}}'
            return writer.write(_head(503, "application/json", body) + body)
        api = next(api for ending, api in _APIS.items() if ending in path)
        is_stream = bool(request.get("stream")) or "stream" in path
        passes = self._draw(api, request, "stream" if is_stream else "body")
        self.passes += passes
        reply = api(request, passes, f"id{len(self.passes)}", is_stream)
        if fault == "no counts":
            reply = _without_counts(reply)
        body = ("".join(map(_event_of, reply)) if is_stream else json.dumps(reply)).encode()
        head = _head(200, "text/event-stream" if is_stream else "application/json", body)
        if fault in (None, "no counts"):
            return writer.write(head + body)
        writer.write(head + body[: self._rng.randrange(len(body))])
        if not isinstance(fault, str):
            await fault

    def _draw(self, api: Any, request: Json, form: str) -> list[Pass]:
        rng = self._rng

        def happens(surprise: str) -> bool:
            return rng.random() < 0.25 and f"{form}: {surprise}" not in self._hidden

        one = Pass("large" if happens("router") else "small", rng.randint(1, 5000), rng.randint(20, 900))
        one.cache_reads, one.reasoning = rng.choice([0, 1024]), rng.choice([0, 10])
        one.tier = request.get("service_tier") or request.get("serviceTier") or ""
        if one.tier == "standard_only":  # Anthropic then has no choice
            one.tier = ""
        elif happens("tier"):
            one.tier = "" if one.tier else "priority"
        if api is not _chat:
            one.searches = rng.choice([0, 0, 1, 3])
        if api is _anthropic and "cache_control" in json.dumps(request):
            one.long_writes, one.short_writes = (3000, 0) if '"1h"' in json.dumps(request) else (0, 3000)
        if not one.tier and not one.long_writes and rng.random() < 0.2:
            one.fresh += 200_000
        if api is not _anthropic or rng.random() > 0.1:
            return [one]
        self.has_hidden_advisor |= f"{form}: advisor" in self._hidden
        return [Pass("large", 700, 70, one.tier), one]


def _head(status: int, content_type: str, body: bytes) -> bytes:
    lines = [f"HTTP/1.1 {status} X", f"content-type: {content_type}", f"content-length: {len(body)}"]
    return "\r\n".join([*lines, "connection: close", "retry-after-ms: 1", "\r\n"]).encode()


def _event_of(frame: Any) -> str:
    if isinstance(frame, str):
        return f"data: {frame}\n\n"
    return (f"event: {frame['type']}\n" if "type" in frame else "") + f"data: {json.dumps(frame)}\n\n"


def _without_counts(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _without_counts(part) for name, part in value.items() if name not in ("usage", "usageMetadata")}
    return [*map(_without_counts, value)] if isinstance(value, list) else value


def _tool_to_call(request: Json, messages: list[Json]) -> str | None:
    """A model calls its first tool once after each user message."""
    tool = (request.get("tools") or [{}])[0]
    return tool.get("function", tool).get("name") if tool and messages[-1].get("role") == "user" else None


def _chat(request: Json, passes: list[Pass], id: str, is_stream: bool) -> Any:
    [one] = passes
    head = {"id": id, "created": 1, "model": one.model, "service_tier": one.tier or "default"}
    head["object"] = "chat.completion.chunk" if is_stream else "chat.completion"
    usage = {
        "prompt_tokens": one.input,
        "completion_tokens": one.output,
        "total_tokens": one.input + one.output,
        "prompt_tokens_details": {"cached_tokens": one.cache_reads},
        "completion_tokens_details": {"reasoning_tokens": one.reasoning},
    }
    message: Json = {"role": "assistant", "content": "A report."}
    if tool := _tool_to_call(request, request["messages"]):
        function = {"name": tool, "arguments": '{"input": "Help"}'}
        message["tool_calls"] = [{"index": 0, "id": f"call_{id}", "type": "function", "function": function}]
    end = {"index": 0, "finish_reason": "tool_calls" if tool else "stop"}
    if not is_stream:
        return head | {"choices": [end | {"message": message}], "usage": usage}
    chunks = [head | {"choices": [{"index": 0, "delta": message}]}, head | {"choices": [end | {"delta": {}}]}]
    if (request.get("stream_options") or {}).get("include_usage"):
        chunks.append(head | {"choices": [], "usage": usage})
    return [*chunks, "[DONE]"]


def _responses(request: Json, passes: list[Pass], id: str, is_stream: bool) -> Any:
    [one] = passes
    actions = [{"type": "search", "query": "tides"}] * one.searches + [{"type": "open_page", "url": "https://a.test"}]
    items: list[Json] = [
        {"type": "web_search_call", "id": f"ws_{id}_{number}", "status": "completed", "action": action}
        for number, action in enumerate(actions if one.searches else ())
    ]
    last = {"id": f"item_{id}", "status": "completed"}
    if tool := _tool_to_call(request, request["input"]):
        last |= {"type": "function_call", "call_id": f"call_{id}", "name": tool, "arguments": '{"input": "Help"}'}
    else:
        text = {"type": "output_text", "text": "A report.", "annotations": []}
        last |= {"type": "message", "role": "assistant", "content": [text]}
    usage = {
        "input_tokens": one.input,
        "output_tokens": one.output,
        "total_tokens": one.input + one.output,
        "input_tokens_details": {"cached_tokens": one.cache_reads, "cache_write_tokens": 0},
        "output_tokens_details": {"reasoning_tokens": one.reasoning},
    }
    begun = {"id": f"resp_{id}", "created_at": 1, "model": one.model, "status": "in_progress", "output": []}
    whole = {"status": "completed", "output": [*items, last], "service_tier": one.tier or "default", "usage": usage}
    if not is_stream:
        return begun | whole
    events: list[Json] = [{"type": "response.created", "response": begun}]
    for index, item in enumerate([*items, last]):
        events.append({"type": "response.output_item.added", "output_index": index, "item": item})
        if item["type"] == "message":
            place = {"output_index": index, "content_index": 0, "item_id": item["id"]}
            events.append({"type": "response.output_text.delta", "delta": "A report.", **place})
        events.append({"type": "response.output_item.done", "output_index": index, "item": item})
    return [*events, {"type": "response.completed", "response": begun | whole}]


def _anthropic(request: Json, passes: list[Pass], id: str, is_stream: bool) -> Any:
    *advisors, one = passes

    def counts_of(one: Pass) -> Json:
        writes = {"cache_creation_input_tokens": one.short_writes + one.long_writes}
        return {
            "input_tokens": one.fresh,
            "output_tokens": one.output,
            "cache_read_input_tokens": one.cache_reads,
        } | writes

    lifetimes = {"ephemeral_5m_input_tokens": one.short_writes, "ephemeral_1h_input_tokens": one.long_writes}
    only_at_start = {"cache_creation": lifetimes, "service_tier": one.tier or "standard"}
    usage = counts_of(one) | {"server_tool_use": {"web_search_requests": one.searches, "web_fetch_requests": 0}}
    if advisors:
        advice = [counts_of(advisor) | {"type": "advisor_message", "model": advisor.model} for advisor in advisors]
        usage["iterations"] = [*advice, counts_of(one) | {"type": "message", "cache_creation": lifetimes}]
    blocks: list[Json] = []
    for number, name in enumerate(["advisor"] * len(advisors) + ["web_search"] * one.searches):
        call_id, content = (
            f"srvtoolu_{id}_{number}",
            [] if name != "advisor" else {"type": "advisor_result", "text": ""},
        )
        blocks.append({"type": "server_tool_use", "id": call_id, "name": name, "input": {}})
        blocks.append({"type": f"{name}_tool_result", "tool_use_id": call_id, "content": content})
    message = {"id": id, "type": "message", "role": "assistant", "model": one.model}
    if not is_stream:
        content = [*blocks, {"type": "text", "text": "A report."}]
        return message | {"content": content, "stop_reason": "end_turn", "usage": usage | only_at_start}
    early = counts_of(one) | only_at_start | {"output_tokens": 1}
    events: list[Json] = [{"type": "message_start", "message": message | {"content": [], "usage": early}}]
    for index, block in enumerate([*blocks, {"type": "text", "text": ""}]):
        events.append({"type": "content_block_start", "index": index, "content_block": block})
        if block["type"] == "text":
            delta = {"type": "text_delta", "text": "A report."}
            events.append({"type": "content_block_delta", "index": index, "delta": delta})
        events.append({"type": "content_block_stop", "index": index})
    end = {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage}
    return [*events, end, {"type": "message_stop"}]


def _gemini(request: Json, passes: list[Pass], id: str, is_stream: bool) -> Any:
    [one] = passes

    def chunk(text: str, output: int, **fields: Any) -> Json:
        usage = {
            "promptTokenCount": one.input,
            "cachedContentTokenCount": one.cache_reads,
            "candidatesTokenCount": output - one.reasoning,
            "thoughtsTokenCount": one.reasoning,
            "totalTokenCount": one.input + output,
            "trafficType": f"ON_DEMAND_{one.tier}".upper().rstrip("_"),
        }
        candidate = {"content": {"role": "model", "parts": [{"text": text}]}, **fields}
        return {"candidates": [candidate], "modelVersion": one.model, "usageMetadata": usage}

    grounding = {"webSearchQueries": [f"query {number}" for number in range(one.searches)]}
    last = chunk("report.", one.output, finishReason="STOP", groundingMetadata=grounding)
    return [chunk("A ", one.reasoning + 1), last] if is_stream else last


_APIS = {"/chat/completions": _chat, "/responses": _responses, "/messages": _anthropic, "generatecontent": _gemini}
