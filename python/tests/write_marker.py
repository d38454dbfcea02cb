"""Lets a model reply with a marker, through one adapter. test/js/erase.test.js then erases it.

Usage: write_marker.py ADAPTER URL THREAD MARKER.
"""

import asyncio
import json
import sys

import httpx

import runlog

adapter, url, thread_id, marker = sys.argv[1:]
question = {"messages": [{"id": "1", "role": "user", "content": "Hello"}]}
choice = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": marker}}


async def with_langgraph(run: runlog.Run) -> None:
    from langgraph.graph import START, MessagesState, StateGraph

    from runlog.langgraph import invoke

    graph = StateGraph(MessagesState).add_node("answer", lambda _: {"messages": [choice["message"]]})
    await invoke(run, graph.add_edge(START, "answer").compile())


async def with_openai_agents(run: runlog.Run) -> None:
    from agents import Agent, OpenAIChatCompletionsModel, set_tracing_disabled
    from openai import AsyncOpenAI

    from runlog.openai_agents import invoke

    set_tracing_disabled(True)
    chunk = {"id": "1", "created": 1, "model": "m", "choices": [{**choice, "delta": choice["message"]}]}
    model = httpx.MockTransport(lambda _: httpx.Response(200, text=f"data: {json.dumps(chunk)}\n\ndata: [DONE]\n\n"))
    client = AsyncOpenAI(api_key="none", base_url=url, http_client=httpx.AsyncClient(transport=model))
    await invoke(run, Agent(name="assistant", model=OpenAIChatCompletionsModel("m", client)))


async def with_transport(run: runlog.Run) -> None:
    from runlog.models import transport_for

    model = httpx.MockTransport(lambda _: httpx.Response(200, json={"choices": [choice]}))
    async with httpx.AsyncClient(transport=transport_for(run, model)) as client:
        await client.post(f"{url}/chat/completions", json={"model": "m", **question})


async def main() -> None:
    agent = {"langgraph": with_langgraph, "openai-agents": with_openai_agents, "models": with_transport}[adapter]
    async with runlog.Client(url) as log:
        outcome = await log.record(agent, thread_id=thread_id, input=question)
    assert outcome.status == "completed", outcome


asyncio.run(main())
