"""Agents that a tool or a node calls with the synchronous `invoke`, and protections that cannot work."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import graphs
import pytest
from graphs import Model, chat, runs, sequence, tool_node
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_core.messages import AIMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.func import entrypoint, task
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import Command, interrupt

import ledger
import runlog
from runlog.langgraph import checkpointer, durable_tools, invoke
from stage import INTERRUPTED, Stage, resume_input


@tool
def mail() -> str:
    """Sends a mail. It must not run twice."""
    ledger.reach_blocking("mail")
    return "sent"


@tool
def sign() -> str:
    """Signs, if a person agrees."""
    return f"sign: {interrupt('Sign?')}"


def calling(*names: str) -> dict[str, Any]:
    calls = [{"id": f"call_{n}", "name": name, "args": {}} for n, name in enumerate(names)]
    return {"messages": [AIMessage("", tool_calls=calls)]}


TOOLS = [mail, sign, graphs.book, graphs.refund]
OWN_THREAD = {"configurable": {"thread_id": "own"}}
CALL = calling("mail")


def clerk(node: ToolNode | None = None, **options: Any) -> Any:
    builder = StateGraph(MessagesState)
    builder.add_node("model", lambda state: {"messages": [Model(label="clerk").invoke(state["messages"])]})
    builder.add_node("tools", node or ToolNode(TOOLS, awrap_tool_call=durable_tools(no_repeat=["mail"])))
    builder.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    return builder.compile(**options)


def delegating(work: Callable[[RunnableConfig], Any], **options: Any) -> Any:
    @tool
    def delegate(config: RunnableConfig) -> str:
        """Asks another agent."""
        return " ".join(message.text for message in work(config)["messages"] if message.type == "tool")

    return chat(tools=ToolNode([delegate], **{"awrap_tool_call": durable_tools(), **options}))


def order(text: str = "!book !mail") -> dict[str, Any]:
    return {"messages": [("user", text)]}


async def in_a_tool(run: runlog.Run) -> None:
    await invoke(run, delegating(lambda _: clerk().invoke(order())))


async def in_a_node(run: runlog.Run) -> None:
    await invoke(run, sequence(lambda _: clerk().invoke(order())))


async def with_create_agent(run: runlog.Run) -> None:
    @wrap_tool_call
    async def passes(request: Any, execute: Any) -> Any:
        return await execute(request)

    agent = create_agent(Model(), TOOLS, middleware=[passes, wrap_tool_call(durable_tools(no_repeat=["mail"]))])
    await invoke(run, delegating(lambda _: agent.invoke(order())))


async def in_a_thread_of_the_user(run: runlog.Run) -> None:
    def work(config: RunnableConfig) -> Any:
        with ThreadPoolExecutor() as pool:
            return pool.submit(clerk().invoke, order(), config).result()

    await invoke(run, delegating(work))


@pytest.mark.parametrize("agent", [in_a_tool, in_a_node, with_create_agent, in_a_thread_of_the_user])
async def test_the_tools_of_a_synchronous_agent_are_steps(stage: Stage, agent: Any) -> None:
    run_id = await stage.ask("!delegate")
    await stage.kill_at(agent, run_id, "mail", shown="booked")
    await stage.take(agent, run_id)
    assert (ledger.entries("book"), ledger.entries("mail")) == (["book"], ["mail"])
    assert (await stage.contents("tool")).count(INTERRUPTED) == 1


async def test_synchronous_calls_interrupt_together_and_get_their_own_decisions(stage: Stage) -> None:
    agent = runs(delegating(lambda _: clerk().invoke(order("!sign !mail !refund"))))
    await stage.turn(agent, "!delegate", "waiting")
    asked = await stage.interrupts()
    await stage.turn(agent, {"resume": [resume_input(one, one["message"])["resume"][0] for one in asked]})
    assert 'sign: Sign? sent refund: {"refund": 12}' in await stage.contents("tool")
    assert ledger.entries("mail") == ["mail"]


@pytest.mark.parametrize("handles_errors", [False, True])
async def test_calls_that_wait_for_a_thread_interrupt_with_the_others(stage: Stage, handles_errors: bool) -> None:
    tools = ToolNode(TOOLS, awrap_tool_call=durable_tools(no_repeat=["mail"]), handle_tool_errors=handles_errors)

    def node(_: MessagesState, config: RunnableConfig) -> None:
        results = tools.invoke(calling(*["sign"] * 4, "mail"), {**config, "max_concurrency": 1})["messages"]
        ledger.note(", ".join(result.text for result in results))

    agent = runs(sequence(node))
    await stage.turn(agent, status="waiting")
    asked = await stage.interrupts()
    assert (len(asked), ledger.entries()) == (4, ["mail"])
    await stage.turn(agent, {"resume": [resume_input(one, one["toolCallId"])["resume"][0] for one in asked]})
    assert ledger.entries() == ["mail", "sign: call_0, sign: call_1, sign: call_2, sign: call_3, sent"]


@pytest.mark.parametrize("text", ["!sign !print_out", "!print_out !sign"])
async def test_an_interrupt_hides_no_exception_of_another_call(stage: Stage, text: str) -> None:
    @tool
    def print_out() -> str:
        """Prints the contract."""
        raise OSError("no paper")

    inner = clerk(ToolNode([sign, print_out], awrap_tool_call=durable_tools(no_repeat=["print_out"])))
    outcome = await stage.turn(runs(sequence(lambda _: inner.invoke(order(text)))), status="failed")
    assert str(outcome.error) == "no paper"


async def test_a_handoff_of_a_later_call_waits_for_the_decision(stage: Stage) -> None:
    @tool
    def hand_off() -> Any:
        """Goes to another node."""
        return sequence(lambda _: Command(graph=Command.PARENT, goto="other")).invoke(order())

    builder = StateGraph(MessagesState).add_node("other", lambda _: ledger.note("other"))
    builder.add_node("tools", ToolNode([sign, hand_off], awrap_tool_call=durable_tools())).add_edge(START, "tools")
    agent = runs(sequence(lambda _: builder.compile().invoke(calling("sign", "hand_off")) and None))
    await stage.turn(agent, status="waiting")
    assert ledger.entries() == []
    await stage.turn(agent, resume_input((await stage.interrupts())[0], "yes"))
    assert ledger.entries() == ["other"]


async def test_a_subclass_that_runs_calls_in_order_stops_at_an_interrupt(stage: Stage) -> None:
    class InOrder(ToolNode):
        def _func(self, input: Any, config: RunnableConfig, runtime: Any) -> None:
            for call in input["messages"][-1].tool_calls:
                super()._func([call], config, runtime)

    tools = InOrder(TOOLS, awrap_tool_call=durable_tools())
    await stage.turn(runs(sequence(lambda _: tools.invoke(calling("sign", "mail")))), status="waiting")
    assert ledger.entries() == []


@pytest.mark.parametrize("is_async", [False, True])
async def test_a_wrapper_does_not_get_the_decision_for_a_tool(stage: Stage, is_async: bool) -> None:
    durable = durable_tools()

    async def reviewed(request: Any, execute: Any) -> Any:
        result = await durable(request, execute)
        ledger.note(f"review: {interrupt('Publish?')}, {result.text}")
        return result

    tools = ToolNode(TOOLS, awrap_tool_call=reviewed)
    agent = runs(chat(tools=tools if is_async else lambda state: tools.invoke(state)))
    await stage.turn(agent, "!sign", "waiting")
    await stage.turn(agent, resume_input((await stage.interrupts())[0], "yes"), "waiting")
    await stage.turn(agent, resume_input((await stage.interrupts())[0], "no"))
    assert ledger.entries("review") == ["review: no, sign: yes"]


async def test_inner_agents_may_occupy_all_threads_of_the_event_loop(stage: Stage) -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(3))
    together = threading.Barrier(3)

    def work(_: RunnableConfig) -> Any:
        together.wait(60)
        return clerk().invoke(order("!mail"))

    await stage.turn(runs(delegating(work)), "!delegate !delegate !delegate")
    assert ledger.entries("mail") == ["mail"] * 3


async def test_wrappers_of_the_user_still_run(stage: Stage) -> None:
    durable = durable_tools(no_repeat=["mail"])

    async def around(request: Any, execute: Any) -> Any:
        return await durable(request, execute)

    def guard(request: Any, execute: Any) -> Any:
        ledger.note(f"guard in a step: {runlog.current_step() is not None}")
        return execute(request)

    node = ToolNode(TOOLS, wrap_tool_call=guard, awrap_tool_call=around)
    await stage.turn(runs(sequence(lambda _: node.invoke(CALL) and None)))
    sequence(node).invoke(CALL)
    assert ledger.entries() == ["guard in a step: True", "mail", "guard in a step: False", "mail"]


async def test_a_task_of_the_functional_api_is_protected(stage: Stage) -> None:
    @task
    def send() -> str:
        return ToolNode(TOOLS, awrap_tool_call=durable_tools(no_repeat=["mail"])).invoke(CALL)["messages"][0].text

    @entrypoint()
    async def flow(_: str) -> str:
        return await send()

    assert (await stage.turn(runs(flow, "go"))).result == "sent"


async def test_an_unknown_name_fails_before_the_first_node(stage: Stage) -> None:
    node = ToolNode(TOOLS, awrap_tool_call=durable_tools(no_repeat=["mail", "send_mail"]))
    agent = create_agent(Model(), TOOLS, middleware=[wrap_tool_call(durable_tools(no_repeat=["send_mail"]))])
    for graph in (chat(tools=node), sequence(chat(), agent)):
        assert "['send_mail']" in str((await stage.turn(runs(graph), "!mail", "failed")).error)
    assert ledger.entries() == []


async def test_nodes_may_share_the_names_and_a_tool_needs_no_node(stage: Stage) -> None:
    durable = durable_tools(no_repeat=["mail", "book", graphs.pay])
    first, second = (chat(tools=ToolNode([one], awrap_tool_call=durable)) for one in (mail, graphs.book))
    await stage.turn(runs(sequence(first, second)), "!mail")
    assert ledger.entries("mail") == ["mail"]


def misspelled() -> ToolNode:
    return ToolNode(TOOLS, awrap_tool_call=durable_tools(no_repeat=["male"]), handle_tool_errors=True)


@pytest.mark.filterwarnings("ignore:`durability` has no effect")
@pytest.mark.parametrize(
    ("work", "cause"),
    [
        (lambda _: clerk(misspelled()).invoke(order("!mail")), "['male']"),
        (lambda _: clerk(checkpointer=False).invoke(order("!mail"), durability="async"), "cannot protect"),
        (lambda _: clerk(checkpointer=False).invoke(order("!mail")), "cannot protect"),
        (lambda _: clerk().invoke(order("!mail"), OWN_THREAD), "cannot protect the tool mail"),
    ],
)
async def test_a_protection_that_cannot_work_fails_the_run(stage: Stage, work: Any, cause: str) -> None:
    outcome = await stage.turn(runs(delegating(work, handle_tool_errors=True)), "!delegate", "failed")
    assert cause in str(outcome.error)
    assert ledger.entries("mail") == []


async def test_an_outer_tool_protects_a_graph_without_checkpoints(stage: Stage) -> None:
    outer = durable_tools(no_repeat=["delegate"])
    graph = delegating(lambda _: clerk().invoke(order("!mail"), OWN_THREAD), awrap_tool_call=outer)
    await stage.turn(runs(graph), "!delegate")
    assert ledger.entries("mail") == ["mail"]


async def test_no_repeat_needs_invoke(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        graph = sequence(tool_node([graphs.pay])).builder.compile(checkpointer=await checkpointer(run))
        call = AIMessage("", tool_calls=[{"id": "call_0", "name": "pay", "args": {}}])
        await graph.ainvoke({"messages": [call]}, {"configurable": {"thread_id": run.thread_id}})

    assert "only if runlog.langgraph.invoke" in str((await stage.turn(agent, status="failed")).error)
    assert ledger.entries() == []


async def pay_without_invoke(_: object) -> None:
    call = AIMessage("", tool_calls=[{"id": "call_0", "name": "pay", "args": {}}])
    await sequence(tool_node([graphs.pay])).ainvoke({"messages": [call]})


@pytest.mark.parametrize("agent", [pay_without_invoke, lambda run: run.step("graph", pay_without_invoke)])
async def test_no_repeat_fails_without_invoke_also_without_a_checkpointer(stage: Stage, agent: Any) -> None:
    assert "only if runlog.langgraph.invoke" in str((await stage.turn(agent, status="failed")).error)
    assert ledger.entries() == []


async def test_a_step_that_does_not_repeat_protects_a_graph_without_invoke(stage: Stage) -> None:
    await stage.turn(lambda run: run.step("graph", pay_without_invoke, repeat=False))
    assert len(ledger.entries()) == 1


@pytest.mark.parametrize("inner", [clerk(), tool_node(TOOLS)], ids=["graph", "node"])
async def test_async_code_cannot_use_the_synchronous_invoke(stage: Stage, inner: Any) -> None:
    async def node(_: MessagesState) -> None:
        inner.invoke(CALL)

    assert "ainvoke" in str((await stage.turn(runs(sequence(node)), status="failed")).error)
    assert ledger.entries() == []


@pytest.mark.parametrize("place", ["node", "tool", "synchronous tool", "below another"])
async def test_a_subgraph_without_checkpoints(stage: Stage, place: str) -> None:
    inner = clerk(tool_node([graphs.book]), checkpointer=False)
    if place == "below another":
        inner = sequence(inner).builder.compile(checkpointer=False)

    @tool
    async def delegate() -> str:
        """Asks the clerk."""
        return (await inner.ainvoke(order("!book")))["messages"][-1].text

    if place == "synchronous tool":
        graph = delegating(lambda _: inner.invoke(order("!book")))
    else:
        graph = sequence(inner) if place == "node" else chat(tools=tool_node([delegate]))
    state = (await stage.turn(runs(graph), "!book" if place == "node" else "!delegate")).result
    shown = await stage.messages()
    assert [one["content"] for one in shown] == [message.text for message in state["messages"]]
    assert shown[1]["toolCalls"][0]["id"] == shown[2]["toolCallId"] == state["messages"][2].tool_call_id
    assert ledger.entries("book") == ["book"]


async def test_a_new_host_repeats_a_subgraph_without_checkpoints(stage: Stage) -> None:
    agent, run_id = runs(sequence(chat().builder.compile(checkpointer=False))), await stage.ask("!weather")
    with ledger.holding(["model 2"]):
        await stage.release_at(agent, run_id, "model 2")
    state = (await stage.take(agent, run_id)).result
    assert await stage.contents() == [message.text for message in state["messages"]]
    assert ledger.entries("weather") == ["weather"] * 2
