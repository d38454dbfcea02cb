"""Claude calls its own search together with a tool of the app. The search gets its result only in the next reply."""

import json
import uuid
from typing import Any

import httpx2
import pytest
from graphs import TOOLS, runs
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_tool_call

import ledger
from runlog.langgraph import durable_tools, invoke
from stage import Stage, until

ChatAnthropic = pytest.importorskip("langchain_anthropic").ChatAnthropic


class Claude:
    """Rejects a prompt in which a user's text follows an open call, or in which a result lacks its call."""

    def __init__(self, kind: str = "server_tool_use") -> None:
        self.prompts: list[list[Any]] = []
        self.is_overloaded = False
        self._kind = kind

    def graph(self, *middleware: Any, **options: Any) -> Any:
        model = ChatAnthropic(model="claude", api_key="none", base_url="http://127.0.0.1", max_retries=0, **options)
        http = httpx2.AsyncClient(transport=httpx2.MockTransport(self._respond))
        vars(model)["_async_client"] = model._async_client.with_options(http_client=http)
        return create_agent(model, TOOLS, middleware=[*middleware, wrap_tool_call(durable_tools())])

    def blocks(self) -> list[str]:
        return [block["type"] for block in self.prompts[-1] if block["type"] != "text"]

    def _respond(self, request: httpx2.Request) -> httpx2.Response:
        self.prompts.append([])
        open_ids = set()
        for message in json.loads(request.content)["messages"]:
            content = message["content"]
            for block in [{"type": "text", "text": content}] if isinstance(content, str) else content:
                self.prompts[-1].append(block)
                if block["type"] == self._kind:
                    open_ids.add(block["id"])
                elif block["type"].endswith("_tool_result"):
                    open_ids.remove(block["tool_use_id"])
                elif open_ids and (message["role"], block["type"]) == ("user", "text"):
                    return httpx2.Response(400, json={"error": {"message": "a call of a server tool has no result"}})
        if open_ids and self.is_overloaded:
            return httpx2.Response(529, json={"error": {"message": "overloaded"}})
        return httpx2.Response(200, text=self._stream(open_ids), headers={"content-type": "text/event-stream"})

    def _stream(self, open_ids: set[str]) -> str:
        is_mcp, id = self._kind == "mcp_tool_use", uuid.uuid4().hex
        result = "mcp_tool_result" if is_mcp else "web_search_tool_result"
        blocks: list[Any] = [{"type": result, "tool_use_id": id, "content": []} for id in open_ids]
        if (asked := self.prompts[-1][-1].get("text")) in ("Search and pay", "Search"):
            search = {"type": self._kind, "id": f"srvtoolu_{id}", "name": "web_search", "input": {}}
            blocks += [search | {"server_name": "web"} if is_mcp else search]
            blocks += [{"type": "tool_use", "id": f"toolu_{id}", "name": "pay", "input": {}}] * (asked != "Search")
        else:
            blocks += [{"type": "text", "text": ""}]
        usage = {"input_tokens": 1, "output_tokens": 1}
        events = [{"type": "message_start", "message": {"id": id, "model": "claude", "content": [], "usage": usage}}]
        for index, block in enumerate(blocks):
            events.append({"type": "content_block_start", "index": index, "content_block": block})
            if block["type"] == "text":
                events.append(
                    {"type": "content_block_delta", "index": index, "delta": {"type": "text_delta", "text": id}}
                )
            events.append({"type": "content_block_stop", "index": index})
        events += [
            {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage},
            {"type": "message_stop"},
        ]
        return "".join(f"event: {event['type']}\ndata: {json.dumps(event)}\n\n" for event in events)


@pytest.mark.parametrize("version", ["v0", "v1"])
@pytest.mark.parametrize("kind", ["server_tool_use", "mcp_tool_use"])
async def test_a_finished_call_stays_and_an_open_one_is_left_out(stage: Stage, kind: str, version: str) -> None:
    claude = Claude(kind)
    agent = runs(claude.graph(output_version=version))
    await stage.turn(agent, "Search and pay")
    claude.is_overloaded = True
    await stage.turn(agent, "Search and pay", "failed")
    await stage.turn(agent, "Hello?")
    result = "mcp_tool_result" if kind == "mcp_tool_use" else "web_search_tool_result"
    assert claude.blocks() == [kind, "tool_use", "tool_result", result, "tool_use", "tool_result"]


@pytest.mark.parametrize("cause", ["stop", "approval", "paused turn"])
async def test_a_message_after_an_open_call(stage: Stage, cause: str) -> None:
    claude = Claude()
    agent = runs(claude.graph(HumanInTheLoopMiddleware({"pay": cause == "approval"})))
    if cause == "stop":
        await stage.stop_at(agent, await stage.ask("Search and pay"), "pay")
    else:
        await stage.turn(agent, *(("Search and pay", "waiting") if cause == "approval" else ("Search",)))
    for text in ("Hello?", "Thanks"):
        await stage.turn(agent, text)
        assert "server_tool_use" not in claude.blocks()


async def test_steering(stage: Stage) -> None:
    claude = Claude()
    async with stage.serving(lambda run: invoke(run, claude.graph(), steer=True)):
        with ledger.holding(["pay"]):
            run_id = await stage.ask("Search and pay")
            await until(lambda: ledger.entries("pay"))
            await stage.ask("Hurry", on_busy="enqueue")
        assert await stage.status(run_id) == "completed"
    assert (claude.blocks(), claude.prompts[-1][-1]["text"]) == (["tool_use", "tool_result"], "Hurry")
