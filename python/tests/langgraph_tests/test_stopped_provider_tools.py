"""A Stop comes after the provider has run a tool of its own. The next request must tell the model of that call."""

import json
import uuid
from collections.abc import AsyncIterator
from typing import Any

import httpx
import httpx2
import pytest
from graphs import runs, sequence
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

import ledger
from stage import Stage

ChatAnthropic = pytest.importorskip("langchain_anthropic").ChatAnthropic


def claude_events(*, has_calls: bool) -> list[dict[str, Any]]:
    usage = {"input_tokens": 1, "output_tokens": 1}
    call = {"type": "mcp_tool_use", "id": "mcptoolu_1", "name": "send_mail", "server_name": "mail", "input": {}}
    result = {"type": "mcp_tool_result", "tool_use_id": "mcptoolu_1", "is_error": False, "content": "Sent to Ada."}
    arguments = [{"type": "input_json_delta", "partial_json": part} for part in ('{"to":', '"Ada"}')]
    calls = [(call, arguments), (result, []), (call | {"id": "mcptoolu_2", "name": "unfinished"}, [])]
    text = {"type": "text", "text": ""}, [{"type": "text_delta", "text": f"Text {uuid.uuid4()}"}]
    message = {"id": uuid.uuid4().hex, "model": "claude", "content": [], "usage": usage}
    events = [{"type": "message_start", "message": message}]
    for index, (block, deltas) in enumerate([*calls * has_calls, text]):
        events.append({"type": "content_block_start", "index": index, "content_block": block})
        events += [{"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas]
        events.append({"type": "content_block_stop", "index": index})
    return [*events, {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage}]


def openai_events(*, has_calls: bool) -> list[dict[str, Any]]:
    call = {"type": "mcp_call", "id": "mcp_1", "server_label": "mail", "name": "send_mail", "arguments": '{"to":"Ada"}'}
    text = {"type": "message", "id": uuid.uuid4().hex, "role": "assistant", "status": "completed", "content": []}
    response = {"id": uuid.uuid4().hex, "object": "response", "created_at": 1, "model": "m", "output": [], "tools": []}
    calls = [
        {"type": "output_item.done", "output_index": 0, "item": call | {"output": "Sent to Ada."}},
        {"type": "output_item.added", "output_index": 1, "item": call | {"id": "mcp_2", "name": "unfinished"}},
    ]
    delta = {"item_id": text["id"], "content_index": 0, "delta": f"Text {uuid.uuid4()}", "logprobs": []}
    events = [
        {"type": "created", "response": response},
        *calls * has_calls,
        {"type": "output_item.added", "output_index": 2, "item": text},
        {"type": "output_text.delta", "output_index": 2, **delta},
        {"type": "completed", "response": response | {"status": "completed", "output": [text]}},
    ]
    return [event | {"type": f"response.{event['type']}"} for event in events]


def model_of(provider: str, version: str, requests: list[str]) -> Any:
    async def stream() -> AsyncIterator[bytes]:
        *events, last = (claude_events if provider == "claude" else openai_events)(has_calls=len(requests) == 1)
        for event in [*events, last]:
            if event is last:
                await ledger.reach("before the end")
            yield f"event: {event['type']}\ndata: {json.dumps(event)}\n\n".encode()

    library: Any = httpx2 if provider == "claude" else httpx

    def respond(request: Any) -> Any:
        requests.append(request.content.decode())
        return library.Response(200, content=stream(), headers={"content-type": "text/event-stream"})

    http = library.AsyncClient(transport=library.MockTransport(respond))
    options = {"model": "m", "api_key": "none", "base_url": "http://127.0.0.1", "output_version": version}
    if provider == "openai":
        return ChatOpenAI(use_responses_api=True, http_async_client=http, **options)
    model = ChatAnthropic(mcp_servers=[{"type": "url", "url": "http://127.0.0.1", "name": "mail"}], **options)
    vars(model)["_async_client"] = model._async_client.with_options(http_client=http)
    return model


@pytest.mark.parametrize(
    ("provider", "version"), [("claude", "v0"), ("claude", "v1"), ("openai", "responses/v1"), ("openai", "v1")]
)
async def test_the_next_turn_has_the_finished_call(stage: Stage, provider: str, version: str) -> None:
    requests: list[str] = []
    graph = create_agent(model_of(provider, version, requests), [])
    agent = runs(sequence(graph) if version == "v1" else graph)
    await stage.stop_at(agent, await stage.ask("Mail Ada."), "before the end", shown="Text")
    [call] = (await stage.messages("assistant"))[0]["toolCalls"]
    assert (call["function"]["name"], json.loads(call["function"]["arguments"])) == ("send_mail", {"to": "Ada"})
    for text in ("Go on.", "Thanks."):
        await stage.turn(agent, text)
        assert [requests[-1].count(word) for word in ("send_mail", "Sent to Ada.", "unfinished")] == [1, 1, 0]
