"""Claude calls its own search together with a tool of the app. The search gets its result only in the next reply."""

import json
import operator
import uuid
from typing import Annotated, Any, TypedDict

import httpx2
import pytest
from graphs import TOOLS, chat, runs, sequence
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_model_call, wrap_tool_call
from langchain_core.messages import AIMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Send, interrupt

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from runlog.langgraph import durable_tools, invoke
from stage import Stage, resume_input, until

ChatAnthropic = pytest.importorskip("langchain_anthropic").ChatAnthropic


class Claude:
    """Rejects a prompt in which a user's text follows an open call, or in which a result lacks its call."""

    def __init__(self, kind: str = "server_tool_use") -> None:
        self.prompts: list[list[Any]] = []
        self.is_overloaded = False
        self._kind = kind

    def model(self, **options: Any) -> Any:
        model = ChatAnthropic(model="claude", api_key="none", base_url="http://127.0.0.1", max_retries=0, **options)
        http = httpx2.AsyncClient(transport=httpx2.MockTransport(self._respond))
        vars(model)["_async_client"] = model._async_client.with_options(http_client=http)
        return model

    def graph(self, *middleware: Any, **options: Any) -> Any:
        return create_agent(self.model(**options), TOOLS, middleware=[*middleware, wrap_tool_call(durable_tools())])

    def blocks(self) -> list[str]:
        return [block["type"] for block in self.prompts[-1] if block["type"] != "text"]

    def _respond(self, request: httpx2.Request) -> httpx2.Response:
        self.prompts.append([])
        open_ids = set()
        for message in json.loads(request.content)["messages"]:
            content = message["content"]
            assert content
            assert isinstance(content, str) or content[-1]["type"] != "thinking"
            for block in [{"type": "text", "text": content}] if isinstance(content, str) else content:
                self.prompts[-1].append(block)
                if block["type"] == self._kind:
                    open_ids.add(block["id"])
                elif block["type"].endswith("_tool_result"):
                    open_ids.remove(block["tool_use_id"])
                elif open_ids and (message["role"], block["type"]) == ("user", "text"):
                    return httpx2.Response(400, json={"error": {"message": "a call of a server tool has no result"}})
        ledger.note(f"prompt {' '.join(self.blocks())}")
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


class AppendingState(TypedDict):
    messages: Annotated[list[Any], operator.add]


def one_node(claude: Claude, state: Any = MessagesState) -> Any:
    async def answer(values: Any) -> Any:
        return {"messages": [await claude.model().ainvoke(values["messages"])]}

    return StateGraph(state).add_node("model", answer, input_schema=state)


def with_memory(claude: Claude) -> Any:
    """The outer state has only the texts of the replies, so the open call is only in the subgraph."""
    inner = one_node(claude).add_edge(START, "model").compile(checkpointer=True)

    async def ask(state: Any) -> Any:
        reply = (await inner.ainvoke({"messages": state["messages"][-1:]}))["messages"][-1]
        return {"messages": [AIMessage(reply.text, id=reply.id)]}

    return sequence(ask)


GRAPHS = {
    "own graph": lambda claude: chat(claude.model()),
    "subgraph": lambda claude: sequence(claude.graph()),
    "subgraph with a memory": with_memory,
    "reducer that appends": lambda claude: one_node(claude, AppendingState).add_edge(START, "model").compile(),
    "send": lambda claude: one_node(claude).add_conditional_edges(START, lambda state: Send("model", state)).compile(),
    "deep agent": lambda claude: pytest.importorskip("deepagents").create_deep_agent(claude.model()),
}


@pytest.mark.filterwarnings("ignore:Received unexpected tool content block")  # these models have no bound tools
@pytest.mark.parametrize("kind", GRAPHS)
async def test_other_graphs(stage: Stage, kind: str) -> None:
    agent = runs(GRAPHS[kind](claude := Claude()))
    await stage.turn(agent, "Search")
    for text in ("Hello?", "Thanks"):
        state = (await stage.turn(agent, text)).result
        assert claude.blocks() == []
    assert [message.type for message in state["messages"]] == ["human", "ai"] * 3
    assert await stage.contents("assistant") == [message.text for message in state["messages"][3::2]]


@pytest.mark.filterwarnings("ignore:Received unexpected tool content block")
async def test_a_user_message_that_a_node_writes(stage: Stage) -> None:
    builder = one_node(claude := Claude(), AppendingState)
    builder.add_node("user", lambda _: {"messages": [("user", interrupt("Next?"))]})
    agent = runs(builder.add_edge(START, "model").add_edge("model", "user").add_edge("user", "model").compile())
    await stage.turn(agent, "Search", "waiting")
    await stage.turn(agent, resume_input(*await stage.interrupts(), "Hello?"), "waiting")
    assert [block["text"] for block in claude.prompts[-1]] == ["Search", "Hello?"]


async def test_thinking_does_not_end_a_reply(stage: Stage) -> None:
    thinking = {"type": "thinking", "thinking": "I should search.", "signature": "s"}
    search = {"type": "server_tool_use", "id": "srvtoolu_1", "name": "web_search", "input": {}}
    reply = AIMessage([thinking, {"type": "text", "text": "One moment."}, thinking, search])
    claude = Claude()
    await stage.turn(runs(claude.graph(), {"messages": [("user", "News?"), reply, ("user", "Hello?")]}))
    assert (claude.blocks(), reply.content[-1]) == (["thinking"], search)


async def overloaded_agent(run: runlog.Run) -> Any:
    claude = Claude()
    claude.is_overloaded = True

    @wrap_model_call
    async def pause(request: Any, call: Any) -> Any:
        await ledger.reach("model")
        return await call(request)

    return await invoke(run, claude.graph(pause))


@pytest.mark.parametrize("is_old_host", [False, True])
async def test_a_takeover(stage: Stage, last_release: LastRelease, *, is_old_host: bool) -> None:
    await stage.turn(overloaded_agent, "Search and pay", "failed")
    shown = await stage.messages()
    with ledger.holding(["model"]):
        await stage.release_at(overloaded_agent, run_id := await stage.ask("Hello?"), "model")
    if is_old_host:
        assert await last_release.take(overloaded_agent, run_id) == "completed"
    else:
        await stage.take(overloaded_agent, run_id)
    assert (ledger.entries("prompt")[-1], ledger.entries("pay")) == ("prompt tool_use tool_result", ["pay"])
    assert (await stage.messages())[:-2] == shown


@pytest.mark.parametrize("is_retry", [False, True])
async def test_a_chat_that_is_stuck_since_level_17(own_stage: Stage, *, is_retry: bool) -> None:
    run_id = await load_old_chat(own_stage, "17-stuck-chat")
    await own_stage.take(overloaded_agent, await (own_stage.log.retry(run_id) if is_retry else own_stage.ask("Well?")))
    assert ledger.entries("prompt")[-1] == "prompt tool_use tool_result"
