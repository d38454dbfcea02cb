"""An agent of the SDK whose real OpenAI client talks to a scripted provider."""

import json
import uuid
from collections.abc import AsyncIterator
from typing import Any

import httpx
from agents import Agent, OpenAIResponsesModel, function_tool, set_tracing_disabled
from openai import AsyncOpenAI

import ledger
import runlog
from runlog.openai_agents import invoke

set_tracing_disabled(True)

USAGE = {
    "input_tokens": 10,
    "output_tokens": 5,
    "total_tokens": 15,
    "input_tokens_details": {"cached_tokens": 2},
    "output_tokens_details": {"reasoning_tokens": 3},
}


def requests() -> list[dict[str, Any]]:
    return [json.loads(entry.removeprefix("request ")) for entry in ledger.entries("request ")]


def sse(event: dict[str, Any]) -> bytes:
    return f"data: {json.dumps(event)}\n\n".encode()


def called_tools(last: dict[str, Any]) -> list[str]:
    words = str(last.get("content")).split() if last.get("role") == "user" else []
    return [word[1:] for word in words if word.startswith("!")]


async def responses(last: dict[str, Any]) -> AsyncIterator[bytes]:
    """Responds as the Responses API does. It calls the tools that the user names with `!`, and never repeats itself."""
    point, id = "model 1" if last.get("role") == "user" else "model 2", uuid.uuid4().hex
    summary = [{"type": "summary_text", "text": f"thought {index} {id}"} for index in range(2)]
    reasoning = {"type": "reasoning", "id": f"rs_{id}", "summary": summary, "encrypted_content": f"signature-{id}"}
    yield sse({"type": "response.output_item.added", "output_index": 0, "item": {**reasoning, "summary": []}})
    for index, part in enumerate(summary):
        delta = {"output_index": 0, "summary_index": index, "delta": part["text"]}
        yield sse({"type": "response.reasoning_summary_text.delta", **delta})
    yield sse({"type": "response.output_text.delta", "output_index": 1, "delta": f"{point}: "})
    await ledger.reach(point)
    yield sse({"type": "response.output_text.delta", "output_index": 1, "delta": id})
    content = [{"type": "output_text", "text": f"{point}: {id}", "annotations": []}]
    message = {"type": "message", "id": f"msg_{id}", "role": "assistant", "status": "completed", "content": content}
    arguments = '{"input":"Hello"}' if called_tools(last) == ["expert"] else "{}"
    calls = [
        {"type": "function_call", "id": f"fc_{n}{id}", "call_id": f"call_{n}{id}", "name": name, "arguments": arguments}
        for n, name in enumerate(called_tools(last))
    ]
    response = {"id": f"resp_{id}", "model": "scripted", "output": [reasoning, message, *calls], "usage": USAGE}
    yield sse({"type": "response.completed", "response": response})


async def completions(last: dict[str, Any]) -> AsyncIterator[bytes]:
    """Responds as the Chat Completions API of other providers does."""
    deltas: list[dict[str, Any]] = [{"reasoning_content": "thought"}, {"content": str(uuid.uuid4())}]
    for index, name in enumerate(called_tools(last)):
        call = {"index": index, "id": f"call_{uuid.uuid4().hex}", "function": {"name": name, "arguments": "{}"}}
        deltas.append({"tool_calls": [call]})
    for delta in deltas:
        yield sse({"id": "1", "created": 1, "model": "m", "choices": [{"index": 0, "delta": delta}]})
    yield sse({"id": "1", "choices": [], "usage": {"prompt_tokens": 10, "completion_tokens": 5, "total_tokens": 15}})


async def provider(request: httpx.Request) -> httpx.Response:
    body = json.loads(request.content)
    ledger.note(f"request {json.dumps(body)}")
    if "messages" in body:
        return httpx.Response(200, content=completions(body["messages"][-1]))
    if body["input"][-1].get("content") == "overload":
        return httpx.Response(429, json={"error": {"message": "slow down"}})
    if not body.get("stream"):
        events = [event async for event in responses(body["input"][-1])]
        return httpx.Response(200, json=json.loads(events[-1].removeprefix(b"data: "))["response"])
    return httpx.Response(200, content=responses(body["input"][-1]))


def client() -> AsyncOpenAI:
    http: Any = httpx.AsyncClient(transport=httpx.MockTransport(provider))
    return AsyncOpenAI(api_key="none", base_url="http://127.0.0.1/v1", http_client=http, max_retries=0)


@function_tool
async def weather() -> dict[str, int]:
    ledger.note("weather")
    return {"celsius": 21}


@function_tool
def book() -> str:
    ledger.note(f"key {runlog.current_step().key}")
    ledger.reach_blocking("book")
    return "booked"


@function_tool
async def pay() -> str:
    await ledger.reach("pay")
    return "paid"


def assistant(**members: Any) -> Agent[Any]:
    defaults = {"model": OpenAIResponsesModel("scripted", client()), "tools": [weather, book, pay]}
    return Agent(name="assistant", **{**defaults, **members})


async def agent(run: runlog.Run) -> Any:
    result = await invoke(run, assistant(), no_repeat=["pay"])
    await ledger.reach("after")
    return result
