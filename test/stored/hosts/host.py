"""The agents in Python. Stored runs have their steps, so never change the steps of an agent. Add an agent instead.

python host.py NODE SERVICES
"""

# ruff: noqa: D101, D102, D103

import asyncio
import base64
import os
import sys
from dataclasses import dataclass
from typing import Any, cast

import agents
import httpx
import pydantic_ai
from langchain.agents import create_agent
from langchain.agents.middleware import AgentState, before_model, wrap_tool_call
from langchain_core.tools import BaseTool, tool
from langchain_openai import ChatOpenAI
from langgraph.types import interrupt
from openai import AsyncOpenAI
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

import runlog
import runlog.langgraph
import runlog.openai_agents
import runlog.pydantic_ai
from runlog.models import bind_to_run, durable_tool, history_for, transport_for

NODE, SERVICES = sys.argv[1:]
TOOL_NAMES = ["charge", "ship", "email", "refund"]
PROVIDER: dict[str, Any] = {"base_url": f"{SERVICES}/v1", "api_key": "none", "max_retries": 0}

services = httpx.AsyncClient(base_url=SERVICES, timeout=None)
openai = AsyncOpenAI(**PROVIDER)
agents.set_tracing_disabled(True)


async def call_tool(name: str, thread: str, input: Any = None) -> str:
    step = runlog.current_step()
    request = {"name": name, "thread": thread, "key": step and step.key, "input": input}
    return (await services.post("/tools", json=request)).raise_for_status().text


async def call_hook(thread: str) -> None:
    """Stands for code that can mask the result of a tool."""
    await services.post("/hooks", json={"thread": thread})


def approved_calls(run: runlog.Run) -> list[str]:
    """An interrupt of these agents has the id of its call."""
    return [decision["interruptId"] for decision in run.input.get("resume", [])]


async def with_steps(run: runlog.Run) -> None:
    messages: list[Any] = [*run.messages]

    async def model(step: runlog.Step) -> dict[str, str]:
        reply = {}
        async for chunk in await openai.chat.completions.create(model="script", messages=messages, stream=True):
            for delta in (choice.delta.model_dump() for choice in chunk.choices):
                if delta["content"]:
                    reply["text"] = delta["content"]
                    step.text(reply["text"])
                for call in delta["tool_calls"] or []:
                    reply |= {"id": call["id"], "tool": call["function"]["name"]}
                    step.tool_call(reply["id"], reply["tool"], {})
        return reply

    async def run_tool(call_id: str, name: str) -> None:
        content = await run.tool(call_id, lambda _: call_tool(name, run.thread_id), repeat=name != "email")
        if all(message.get("toolCallId") != call_id for message in messages):
            messages.append({"role": "tool", "content": content})

    for call_id in approved_calls(run):
        await run_tool(call_id, "refund")
    while "tool" in (reply := await run.step("model", model)):
        if reply["tool"] == "refund":
            return run.interrupt(reply["id"], reason="approval", tool_call_id=reply["id"])
        messages.append({"role": "assistant", "content": reply["text"]})
        await run_tool(reply["id"], reply["tool"])


class ToServices(httpx.AsyncHTTPTransport):
    """The name of a model step depends on the provider's address, so that must not have the port of the services."""

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return await super().handle_async_request(httpx.Request("POST", SERVICES, content=request.content))


to_services = ToServices()


async def with_transport(run: runlog.Run) -> None:
    http_client: Any = httpx.AsyncClient(transport=transport_for(run, to_services))
    durable = openai.with_options(base_url="http://model.invalid/v1", http_client=http_client)

    async def run_tool(call_id: str, name: str) -> str:
        @durable_tool(name=name, repeat=name != "email")
        async def call(thread: str, tool_call_id: str) -> str:
            return await call_tool(name, thread)

        return await bind_to_run(call, run)(thread=run.thread_id, tool_call_id=call_id)

    for call_id in approved_calls(run):
        await run_tool(call_id, "refund")
    messages = (await history_for(run, "openai"))["messages"]
    while True:
        async with durable.chat.completions.stream(model="script", messages=messages) as stream:
            reply = (await stream.get_final_completion()).choices[0].message
        if not reply.tool_calls:
            return
        call = reply.tool_calls[0]
        if call.function.name == "refund":
            return run.interrupt(call.id, reason="approval", tool_call_id=call.id)
        result = {"role": "tool", "tool_call_id": call.id, "content": await run_tool(call.id, call.function.name)}
        messages += [reply.model_dump(exclude_none=True), result]


async def with_transport_and_hook(run: runlog.Run) -> None:
    """The tool gets no id, so readers get its result only with the next request."""
    http_client: Any = httpx.AsyncClient(transport=transport_for(run, to_services))
    durable = openai.with_options(base_url="http://model.invalid/v1", http_client=http_client)

    @durable_tool
    async def charge(thread: str) -> str:
        return await call_tool("charge", thread)

    messages = (await history_for(run, "openai"))["messages"]
    while True:
        async with durable.chat.completions.stream(model="script", messages=messages) as stream:
            reply = (await stream.get_final_completion()).choices[0].message
        if not reply.tool_calls:
            return
        content = await bind_to_run(charge, run)(thread=run.thread_id)
        await call_hook(run.thread_id)
        result = {"role": "tool", "tool_call_id": reply.tool_calls[0].id, "content": content}
        messages += [reply.model_dump(exclude_none=True), result]


def graph_tool(name: str) -> BaseTool:
    @tool(name, description=name)
    async def call(thread: str) -> str:
        if name == "refund":
            interrupt("Refund?")
        return await call_tool(name, thread)

    return call


graph = create_agent(
    ChatOpenAI(model="script", **PROVIDER),
    [graph_tool(name) for name in TOOL_NAMES],
    middleware=[wrap_tool_call(runlog.langgraph.durable_tools(no_repeat=["email"]))],
)


async def with_langgraph(run: runlog.Run) -> None:
    await runlog.langgraph.invoke(run, graph)


@before_model
async def graph_hook(state: AgentState[Any], _: object) -> None:
    call, last = state["messages"][-2:-1], state["messages"][-1]
    if last.type == "tool":
        await call_hook(cast("Any", call[0]).tool_calls[0]["args"]["thread"])


graph_with_hook = create_agent(
    ChatOpenAI(model="script", **PROVIDER),
    [graph_tool("charge")],
    middleware=[graph_hook, wrap_tool_call(runlog.langgraph.durable_tools())],
)


async def with_langgraph_and_hook(run: runlog.Run) -> None:
    await runlog.langgraph.invoke(run, graph_with_hook)


def agents_tool(name: str) -> agents.Tool:
    @agents.function_tool(name_override=name, needs_approval=name == "refund")
    async def call(thread: str) -> str:
        return await call_tool(name, thread)

    return call


assistant = agents.Agent(
    "assistant",
    model=agents.OpenAIChatCompletionsModel("script", openai),
    tools=[agents_tool(name) for name in TOOL_NAMES],
)


async def with_openai_agents(run: runlog.Run) -> None:
    await runlog.openai_agents.invoke(run, assistant, no_repeat=["email"])


def pydantic_tool(name: str) -> pydantic_ai.Tool[Any]:
    async def call(thread: str) -> str:
        return await call_tool(name, thread)

    return pydantic_ai.Tool(call, name=name, requires_approval=name == "refund")


pydantic_agent = pydantic_ai.Agent(
    OpenAIChatModel("script", provider=OpenAIProvider(openai_client=openai)),
    output_type=[str, pydantic_ai.DeferredToolRequests],
    tools=[pydantic_tool(name) for name in TOOL_NAMES],
    capabilities=[runlog.pydantic_ai.RunlogDurability()],
)


async def with_pydantic_ai(run: runlog.Run) -> None:
    await runlog.pydantic_ai.invoke(run, pydantic_agent, no_repeat=["email"])


@dataclass
class Parcel:
    mark: bytes


async def job(run: runlog.Run) -> None:
    thread, waits_for = run.thread_id, run.input["waitsFor"]

    async def pack(_: runlog.Step) -> Parcel:
        return Parcel((await call_tool("pack", thread)).encode())

    async def reserve(_: runlog.Step) -> None:
        raise LookupError(await call_tool("reserve", thread))

    parcels = await asyncio.gather(run.step("pack a", pack), run.step("pack b", pack))
    received: list[Any] = [repr(parcels)]  # has the marks only if the bytes keep their type
    try:
        await run.step("reserve", reserve)
    except runlog.StepFailed as error:
        received.append(isinstance(error.__cause__, LookupError) and str(error.__cause__))
    if waits_for == "time":
        await run.sleep("rest", 8)
    if waits_for == "message":
        received.append(await run.inbox("news", wait=8))
    if waits_for == "child":
        received.append(await run.call("label", {"thread": thread}, agent="python-child"))
    await run.step("ship", lambda _: call_tool("ship", thread, received))


async def child(run: runlog.Run) -> str:
    return await run.step("label", lambda _: call_tool("label", run.input["thread"]))


FRUITS = ["apple", "pear", "plum"]


async def ship(run: runlog.Run, input: Any) -> None:
    await run.step("ship", lambda _: call_tool("ship", run.thread_id, input))


async def pack_fruit(run: runlog.Run, fruit: str) -> str:
    return await run.step("pack", lambda _: call_tool(fruit, run.thread_id))


async def loop(run: runlog.Run) -> None:
    await ship(run, [await pack_fruit(run, fruit) for fruit in FRUITS])


async def parallel(run: runlog.Run) -> None:
    await ship(run, await asyncio.gather(*(pack_fruit(run, fruit) for fruit in FRUITS)))


async def refund(run: runlog.Run) -> None:
    if "resume" not in run.input:
        return run.interrupt("ok", reason="approval")
    await ship(run, await run.step("pay", lambda _: call_tool("pay", run.thread_id)))


async def with_private_list(run: runlog.Run) -> None:
    """The first turn saves a file that ends with a mark, and the second one ships it."""
    files = await run.recall("files")

    async def scan(_: runlog.Step) -> None:
        content = f"%PDF-1.7\n{' ' * 50_000}{await call_tool('scan', run.thread_id)}"
        files.save([{"mimeType": "application/pdf", "data": base64.b64encode(content.encode()).decode()}])

    if files.items:
        await ship(run, base64.b64decode(files.items[0]["data"]).decode())
    else:
        await run.step("scan", scan)


AGENTS = {
    "python-steps": with_steps,
    "python-transport": with_transport,
    "langgraph": with_langgraph,
    "openai-agents": with_openai_agents,
    "pydantic-ai": with_pydantic_ai,
    "python-transport-hook": with_transport_and_hook,
    "langgraph-hook": with_langgraph_and_hook,
    "python-job": job,
    "python-loop": loop,
    "python-parallel": parallel,
    "python-refund": refund,
    "python-list": with_private_list,
}


async def main() -> None:
    async with runlog.Client([NODE], holder=f"python-{os.getpid()}", lease=3, takeover=86_400) as log:
        await asyncio.gather(
            *(log.serve(agent, prefix=f"{name}.") for name, agent in AGENTS.items()),
            log.serve(child, agent="python-child"),
        )


asyncio.run(main())
