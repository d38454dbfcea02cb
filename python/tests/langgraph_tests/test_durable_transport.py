"""A model whose client has the transport of runlog.models, in a graph of the adapter."""

from typing import Any
from unittest import mock

import httpx
from langchain_openai import ChatOpenAI
from langgraph.graph import MessagesState, StateGraph

import runlog
from runlog._cluster._nodes import Nodes
from runlog.langgraph import invoke
from runlog.models import transport_for
from stage import Stage


async def test_a_reply_is_published_and_counted_once(stage: Stage) -> None:
    usage = {"prompt_tokens": 3, "completion_tokens": 1, "total_tokens": 4}
    answer = {"choices": [{"message": {"role": "assistant", "content": "Hi"}}], "usage": usage}
    provider = httpx.MockTransport(lambda _: httpx.Response(200, json=answer))

    async def ask(step: runlog.Step) -> Any:
        client = httpx.AsyncClient(transport=transport_for(step, provider))
        model = ChatOpenAI(
            base_url="http://127.0.0.1", api_key="none", http_async_client=client, disable_streaming=True
        )
        return await model.ainvoke("Hello")

    async def node(_: MessagesState) -> Any:
        return {"messages": [await runlog.current_run().step("ask", ask)]}

    graph = StateGraph(MessagesState).add_node(node).set_entry_point("node").compile()
    outcome = await stage.turn(lambda run: invoke(run, graph))
    assert await stage.contents("assistant") == ["Hi"]
    assert sum("usage" in record for record in stage.cluster.step_records(outcome.run_id)) == 1


async def test_a_model_step_shows_both_sides(stage: Stage) -> None:
    answer = {"choices": [{"message": {"role": "assistant", "content": "Hi"}}]}
    client = httpx.AsyncClient(transport=httpx.MockTransport(lambda _: httpx.Response(200, json=answer)))
    model = ChatOpenAI(base_url="http://127.0.0.1", api_key="none", http_async_client=client, disable_streaming=True)
    bound = model.bind_tools([{"name": "pay", "parameters": {"type": "object"}}], temperature=0.5)

    async def node(state: MessagesState) -> Any:
        return {"messages": [await bound.ainvoke([("system", "Be brief."), *state["messages"]])]}

    graph = StateGraph(MessagesState).add_node(node).set_entry_point("node").compile()
    outcome = await stage.turn(lambda run: invoke(run, graph, store_instructions=True))
    tree = stage.cluster.get(f"/v1/runs/{outcome.run_id}/steps")
    [step] = [step for step in tree["steps"] if "told" in step]
    settings = {"model": model.model_name, "temperature": 0.5}
    assert tree["told"] == {step["told"]: {"instructions": "Be brief.", "tools": ["pay"], "settings": settings}}
    assert step["answer"] == {"text": "Hi"}


async def test_a_request_in_a_node_never_blocks_a_long_chat(stage: Stage) -> None:
    answer = {"choices": [{"message": {"role": "assistant", "content": "Hi"}}]}
    provider = httpx.MockTransport(lambda _: httpx.Response(200, json=answer))

    async def node(state: MessagesState) -> Any:
        if state["messages"][-1].text == "Ask":
            async with httpx.AsyncClient(transport=transport_for(runlog.current_run(), provider)) as http:
                await http.post("http://127.0.0.1/chat/completions", json={"model": "m", "messages": []})
        return {"messages": [("ai", "Done")]}

    graph = StateGraph(MessagesState).add_node(node).set_entry_point("node").compile()
    with mock.patch.object(Nodes, "copy", side_effect=AssertionError("the read blocks")):
        async with stage.serving(lambda run: invoke(run, graph)):
            for text in ("a" * 200_000, "Hello", "Ask"):
                assert await stage.status(await stage.ask(text)) == "completed"
            with mock.patch("runlog._run_startup.DeferredBranch", side_effect=AssertionError("the read is deferred")):
                assert await stage.status(await stage.ask("Ask")) == "completed"
