"""Interrupts, errors, and the ways in which graphs produce messages."""

import json
import operator
import uuid
from typing import Annotated, Any, TypedDict

import graphs
import httpx
import pytest
from graphs import Model, chat, runs, sequence, tool_node
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_core.messages import AIMessage, RemoveMessage, ToolMessage
from langchain_core.tools import InjectedToolCallId, tool
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, RetryPolicy, interrupt

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke
from stage import Stage, resume_input, user_input


@pytest.mark.parametrize("options", [{}, {"handle_tool_errors": True}])
async def test_finished_tools_do_not_run_again_after_an_interrupt(stage: Stage, options: dict[str, Any]) -> None:
    agent = runs(chat(tools=tool_node(graphs.TOOLS, **options)))
    await stage.turn(agent, "!refund !weather !book", "waiting")
    [asked] = await stage.interrupts()
    assert asked["message"] == '{"refund": 12}'
    assert asked["toolCallId"] == (await stage.messages("assistant"))[0]["toolCalls"][0]["id"]
    assert sorted(await stage.contents("tool")) == ["booked", "sunny"]
    await stage.turn(agent, resume_input(asked, False))
    assert sorted(await stage.contents("tool")) == ["booked", "refund: False", "sunny"]
    assert (ledger.entries("weather"), ledger.entries("book")) == (["weather"], ["book"])


async def test_each_parallel_tool_gets_its_own_decisions(stage: Stage) -> None:
    async def reply(message: str, payload: str, status: str) -> None:
        asked = next(one for one in await stage.interrupts() if one["message"] == message)
        await stage.turn(graphs.agent, await stage.as_shown(resume_input(asked, payload)), status)

    await stage.turn(graphs.agent, "!refund !delete", "waiting")
    assert len(await stage.interrupts()) == 2
    await reply("Delete?", "a", "waiting")
    await reply('{"refund": 12}', "b", "waiting")
    await reply("Really?", "c", "completed")
    assert await stage.contents("tool") == ["refund: b", "delete: a c"]


async def test_interrupts_in_parallel_nodes_and_subgraphs(stage: Stage) -> None:
    def asks(name: str) -> Any:
        async def node(state: MessagesState) -> dict[str, Any]:
            await Model(label=name).ainvoke(state["messages"], {"tags": ["nostream"]})
            return {"messages": [AIMessage(f"{name}: {interrupt(name)}")]}

        return node

    builder = StateGraph(MessagesState).add_node("a", asks("a")).add_node("b", sequence(asks("b")))
    agent = runs(builder.add_edge(START, "a").add_edge(START, "b").compile())
    await stage.turn(agent, status="waiting")
    asked = {one["message"]: one for one in await stage.interrupts()}
    await stage.turn(agent, resume_input(asked["b"], 2), "waiting")
    assert [one["message"] for one in await stage.interrupts()] == ["a"]
    await stage.turn(agent, {"resume": [{"interruptId": asked["a"]["id"], "status": "cancelled"}]})
    assert await stage.contents("assistant") == ["b: 2", "a: None"]


async def test_a_user_message_instead_of_a_decision(stage: Stage) -> None:
    await stage.turn(graphs.agent, "!weather !refund", "waiting")
    state = (await stage.turn(graphs.agent, "Forget it")).result["messages"]
    assert await stage.contents() == [message.text for message in state]
    assert await stage.contents("tool") == ["sunny", '{"status":"interrupted","reason":"not_answered"}']


@tool
async def flaky() -> str:
    """Fails twice."""
    ledger.note(f"flaky {runlog.current_step().key}")
    if runlog.current_step().attempt < 3:
        raise ConnectionError("try again")
    return "at last"


async def test_the_retry_policy_sees_the_exception_of_a_tool(stage: Stage) -> None:
    policy = RetryPolicy(initial_interval=0, jitter=False, retry_on=ConnectionError)
    await stage.turn(runs(chat(tools=tool_node([flaky, graphs.weather]), retry_policy=policy)), "!flaky !weather")
    assert sorted(await stage.contents("tool")) == ["at last", "sunny"]
    assert ledger.entries("flaky") == ledger.entries("flaky")[:1] * 3
    assert ledger.entries("weather") == ["weather"]


@pytest.mark.parametrize(("options", "status"), [({}, "failed"), ({"handle_tool_errors": True}, "completed")])
async def test_a_tool_that_raises_gets_a_failed_result(stage: Stage, options: dict[str, Any], status: str) -> None:
    agent = runs(chat(tools=tool_node([flaky], **options)))
    outcome = await stage.turn(agent, "!flaky", status)
    assert isinstance(outcome.error, ConnectionError) == (status == "failed")
    [result] = await stage.messages("tool")
    assert (result["content"], result["metadata"]) == ("The tool failed.", {"failed": True})
    await stage.turn(agent)


async def test_a_retried_tool_finds_its_inner_steps(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        @tool
        async def order() -> str:
            """Pays, and then fails twice."""
            await run.step("pay", lambda _: ledger.note("pay"), repeat=False)
            return await flaky.ainvoke({})

        policy = RetryPolicy(initial_interval=0, jitter=False)
        await invoke(run, chat(tools=tool_node([order]), retry_policy=policy))

    await stage.turn(agent, "!order")
    assert (await stage.contents("tool"), ledger.entries("pay")) == (["at last"], ["pay"])


async def test_the_text_of_a_retried_node_is_withdrawn(stage: Stage) -> None:
    async def node(state: MessagesState) -> dict[str, Any]:
        message = await Model().ainvoke(state["messages"])
        if len(ledger.entries()) == 1:
            raise ConnectionError
        return {"messages": [message]}

    builder = StateGraph(MessagesState).add_node(node, retry_policy=RetryPolicy(initial_interval=0, jitter=False))
    state = (await stage.turn(runs(builder.add_edge(START, "node").compile()))).result
    assert await stage.contents() == [message.text for message in state["messages"]]


async def test_messages_that_nodes_copy_change_or_keep_to_themselves(stage: Stage) -> None:
    async def copies(state: MessagesState) -> dict[str, Any]:
        return {"messages": [*state["messages"], AIMessage((await Model().ainvoke("Hi")).text)]}

    async def changes(_: MessagesState) -> dict[str, Any]:
        return {"messages": (await Model().ainvoke("Hi")).model_copy(update={"content": "changed"})}

    async def keeps(_: MessagesState) -> None:
        await Model(label="aside").ainvoke("Hi")

    graph = sequence(copies, changes, lambda _: {"messages": {"role": "assistant", "content": "plain"}}, keeps)
    state = (await stage.turn(runs(graph))).result
    *contents, aside = await stage.contents()
    assert contents == [message.text for message in state["messages"]]
    assert aside.startswith("aside")


async def test_the_default_input_is_each_message_of_the_user_once(stage: Stage) -> None:
    def forgets(state: MessagesState) -> dict[str, Any]:
        ledger.note(json.dumps([message.content for message in state["messages"]]))
        return {"messages": [RemoveMessage(message.id) for message in state["messages"]]}

    image = {"type": "image", "source": {"type": "data", "value": "AAAA", "mimeType": "image/png"}}
    first, second = user_input("a"), user_input([{"type": "text", "text": "b"}, image])
    await stage.turn(runs(sequence(forgets)), first)
    await stage.turn(runs(sequence(forgets)), {"messages": first["messages"] + second["messages"]})
    assert [json.loads(entry) for entry in ledger.entries()] == [
        ["a"],
        [[{"type": "text", "text": "b"}, {"type": "image", "base64": "AAAA", "mime_type": "image/png"}]],
    ]


class Counting(TypedDict):
    total: Annotated[int, operator.add]


async def test_a_state_without_messages(stage: Stage) -> None:
    graph = sequence(lambda _: {"total": 1}, state=Counting)
    assert [(await stage.turn(runs(graph, {"total": 10}))).result for _ in range(2)] == [{"total": 11}, {"total": 22}]
    assert "needs an input" in str((await stage.turn(runs(graph), status="failed")).error)


@tool
def hand_over(call_id: Annotated[str, InjectedToolCallId]) -> Command[Any]:
    """Changes the state."""
    return Command(update={"messages": [ToolMessage("handed over", tool_call_id=call_id)]})


@pytest.mark.parametrize("node", [tool_node, ToolNode])
async def test_commands_unknown_tools_and_ids_that_are_used_again(stage: Stage, node: Any) -> None:
    agent = runs(chat(Model(reuses_ids=True), node([hand_over, graphs.weather])))
    for _ in range(2):
        await stage.turn(agent, "!hand_over !weather !unknown")
    assert sorted(content[:6] for content in await stage.contents("tool")) == sorted(["handed", "sunny", "Error:"] * 2)
    assert ledger.entries("weather") == ["weather"] * 2


async def test_a_node_that_uses_a_call_id_again(stage: Stage) -> None:
    @tool
    def mail(to: str) -> str:
        """Sends a mail."""
        ledger.note(to)
        return to

    async def node(_: MessagesState) -> None:
        for to in "aba":
            asked = AIMessage("", tool_calls=[{"id": "call_0", "name": "mail", "args": {"to": to}}])
            assert (await tool_node([mail]).ainvoke({"messages": [asked]}))["messages"][0].text == to

    await stage.turn(runs(sequence(node)))
    assert ledger.entries() == ["a", "b", "a"]


async def test_durable_tools_without_a_run() -> None:
    streamed = [message async for message, _ in chat().astream({"messages": ["!weather"]}, stream_mode="messages")]
    assert [message.text for message in streamed if message.type == "tool"] == ["sunny"]


def completion(request: httpx.Request) -> httpx.Response:
    """Responds as the Chat Completions API does."""
    deltas: list[dict[str, Any]] = [{"role": "assistant", "content": f"{uuid.uuid4()} "}, {"content": "done"}]
    if json.loads(request.content)["messages"][-1]["role"] == "user":
        for index, name in enumerate(["weather", "refund"]):
            call = {"index": index, "id": f"call_{uuid.uuid4().hex}", "type": "function"}
            deltas.append({"tool_calls": [{**call, "function": {"name": name, "arguments": "{}"}}]})
    chunks = [{"id": "chatcmpl-1", "model": "m", "choices": [{"index": 0, "delta": delta}]} for delta in deltas]
    chunks.append({"id": "chatcmpl-1", "model": "m", "choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}]})
    body = "".join(f"data: {json.dumps(chunk)}\n\n" for chunk in chunks) + "data: [DONE]\n\n"
    return httpx.Response(200, text=body, headers={"Content-Type": "text/event-stream"})


async def test_create_agent_with_the_openai_client(stage: Stage) -> None:
    http = httpx.AsyncClient(transport=httpx.MockTransport(completion))
    model = ChatOpenAI(model="m", api_key="none", base_url="http://127.0.0.1/v1", http_async_client=http)
    graph = create_agent(model, graphs.TOOLS, middleware=[wrap_tool_call(durable_tools())])
    await stage.turn(lambda run: invoke(run, graph), status="waiting")
    outcome = await stage.turn(lambda run: invoke(run, graph), resume_input((await stage.interrupts())[0], True))
    assert await stage.contents() == [message.text for message in outcome.result["messages"]]
    assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]
    assert ledger.entries() == ["weather", "refund true"]


async def test_a_graph_rejects_summarize(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        with pytest.raises(TypeError, match="SummarizationMiddleware"):
            await graphs.agent(run)

    await stage.served(agent, summarize=runlog.Summarize(1000, lambda messages, step: "GIST"))
