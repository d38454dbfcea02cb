"""A chat that has begun in the graph's own checkpointer goes on in runlog."""

import asyncio
import random
import uuid
from typing import Any

import features
import pytest
from comparison import Script, plain
from features import LIMA, chain, loop, says
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import MessagesState
from langgraph.types import Command, interrupt

import ledger
import runlog
from runlog.langgraph import checkpointer, invoke
from stage import Stage, until, user_input

CONTINUED = ["Old", "Done …", "New", "Done …"]


def config_of(thread_id: object) -> Any:
    return {"configurable": {"thread_id": thread_id}}


async def with_old_chat(thread_id: object, graph: Any = None, text: str = "Old") -> Any:
    graph = (graph or chain(says("Done")).compile()).copy({"checkpointer": InMemorySaver()})
    await graph.ainvoke({"messages": [HumanMessage(text)]}, config_of(thread_id))
    return graph


async def rows_of(graph: Any, thread_id: str, id_prefix: str = "row-") -> list[Any]:
    old = (await graph.aget_state(config_of(thread_id))).values["messages"]
    roles = {"human": "user", "ai": "assistant"}
    return [{"id": id_prefix + one.id, "role": roles[one.type], "content": one.content} for one in old]


def moves(graph: Any, config: Any = None) -> Any:
    return lambda run: invoke(run, graph, config=config, from_checkpointer=True)


def texts(outcome: runlog.Outcome) -> list[str]:
    return [plain(message.text) for message in outcome.result["messages"]]


async def test_a_subgraph_that_the_graph_does_not_list_keeps_its_memory(stage: Stage) -> None:
    experts = {"law": chain(says("Inner")).compile(checkpointer=True)}

    async def consult(_: MessagesState) -> Any:
        known = (await experts["law"].ainvoke({"messages": ["Help"]}))["messages"]
        return {"messages": [("ai", f"{len(known)} known")]}

    graph = await with_old_chat(stage.thread_id, chain(consult).compile())
    assert [*graph.get_subgraphs()] == []
    assert texts(await stage.turn(moves(graph)))[-1] == "4 known"


async def test_the_config_names_the_old_thread(stage: Stage) -> None:
    graph = await with_old_chat(old_id := uuid.uuid4())
    assert texts(await stage.turn(moves(graph), "New")) == CONTINUED[2:]
    for agent in (moves(graph, config_of(old_id)), moves(graph.with_config(config_of(old_id)))):
        assert texts(await stage.take(agent, await stage.ask("New", new_branch=True))) == CONTINUED


async def test_a_chat_that_is_larger_than_a_record(stage: Stage) -> None:
    text = random.Random(1).randbytes(1 << 20).hex()
    graph = await with_old_chat(stage.thread_id, chain(lambda _: None).compile(), text)
    assert texts(await stage.turn(moves(graph), "New")) == [text, "New"]


@pytest.mark.parametrize("first_host_copies", [True, False])
async def test_a_new_host_keeps_the_state_of_the_first(stage: Stage, first_host_copies: bool) -> None:
    async def pause(_: MessagesState) -> None:
        await ledger.reach("pause")

    graph = await with_old_chat(stage.thread_id, chain(pause, says("Done")).compile())
    run_id = await stage.ask("New")
    with ledger.holding(["pause"]):
        await stage.release_at(lambda run: invoke(run, graph, from_checkpointer=first_host_copies), run_id, "pause")
    await graph.ainvoke({"messages": ["Meanwhile"]}, config_of(stage.thread_id))
    assert texts(await stage.take(moves(graph), run_id)) == (CONTINUED if first_host_copies else CONTINUED[2:])


@pytest.mark.parametrize("removal", ["thread", "run", "purge", "erasure", "checkpoints"])
async def test_a_removed_chat_does_not_come_back(stage: Stage, removal: str) -> None:
    async def forget(run: runlog.Run) -> None:
        await (await checkpointer(run)).adelete_thread(run.thread_id)

    agent = moves(await with_old_chat(stage.thread_id))
    run_id = await stage.ask("First")
    assert "Old" in texts(await stage.take(agent, run_id))
    if removal == "thread":
        await stage.log.delete_thread(stage.thread_id)
    elif removal == "run":
        stage.cluster.http.delete(f"/v1/runs/{run_id}").raise_for_status()
    elif removal == "purge":
        await stage.log.patch_run(run_id, retain=0.001)
        await until(lambda: stage.cluster.http.get(f"/v1/runs/{run_id}").status_code == 410)
    elif removal == "erasure":
        stage.cluster.command("erase", "--prefix", stage.thread_id, "--server", stage.cluster.urls[0])
    else:
        await stage.turn(forget, {})
    run_id = await stage.ask("New")
    await stage.ask("Queued", on_busy="enqueue")
    assert texts(await stage.take(agent, run_id)) == CONTINUED[2:]


async def test_an_open_interrupt_and_the_way_out(stage: Stage) -> None:
    def confirm(state: MessagesState) -> None:
        if len(state["messages"]) == 1:
            interrupt("Sure?")

    graph = await with_old_chat(stage.thread_id, chain(chain(confirm).compile(), says("Done")).compile())
    failed = await stage.turn(moves(graph), "New", "failed")
    assert failed.error.code == "interrupt_in_checkpointer"
    assert "Command(resume=" in str(failed.error)
    await graph.ainvoke(Command(resume=True), config_of(stage.thread_id))
    assert texts(await stage.take(moves(graph), await stage.log.retry(failed.run_id))) == CONTINUED


async def test_only_the_model_gets_the_result_of_an_old_open_call(stage: Stage) -> None:
    graph = loop(Script(rounds=[[LIMA]], rounds_once=True), features.weather).copy({"checkpointer": InMemorySaver()})
    await graph.ainvoke({"messages": ["Old"]}, config_of(stage.thread_id), interrupt_before=["tools"])
    outcome = await stage.turn(moves(graph), "New")
    assert [message.type for message in outcome.result["messages"]] == ["human", "ai", "tool", "human", "ai"]
    assert await stage.roles() == ["user", "assistant"]
    assert ledger.entries("tool") == []


@pytest.mark.parametrize("id_prefix", ["", "row-"])
async def test_messages_that_the_app_imports_too_count_once(stage: Stage, id_prefix: str) -> None:
    graph = await with_old_chat(stage.thread_id)
    imported = await rows_of(graph, stage.thread_id, id_prefix)
    await stage.turn(moves(graph), {"messages": imported + user_input("Old")["messages"]})
    outcome = await stage.turn(moves(graph), "New")
    assert texts(outcome) == [*map(plain, await stage.contents())] == ["Old", "Done …", *CONTINUED]


@pytest.mark.parametrize("is_answered_later", [False, True])
async def test_an_imported_message_without_a_reply_counts_once(stage: Stage, is_answered_later: bool) -> None:
    graph, config = await with_old_chat(stage.thread_id), config_of(stage.thread_id)
    await graph.ainvoke({"messages": [HumanMessage("Open")]}, config, interrupt_before=["n0"])
    rows = await rows_of(graph, stage.thread_id)
    if is_answered_later:
        await graph.ainvoke(None, config)
    outcome = await stage.turn(moves(graph), {"messages": rows + user_input("New")["messages"]})
    assert [text for text in texts(outcome) if text != "Done …"] == ["Old", "Open", "New"]


async def test_a_repeated_text_is_no_edit(stage: Stage) -> None:
    graph = await with_old_chat(stage.thread_id, text="Yes")
    await graph.ainvoke({"messages": [HumanMessage("Old")]}, config_of(stage.thread_id))
    outcome = await stage.turn(
        moves(graph), {"messages": user_input("Yes")["messages"] + user_input("New")["messages"]}
    )
    assert [text for text in texts(outcome) if text != "Done …"] == ["Yes", "Old", "Yes", "New"]


async def with_three_turns(thread_id: str, saver: Any) -> Any:
    """Each reply lists what a subgraph remembers."""
    memory = chain(lambda _: None).compile(checkpointer=True)

    def recall(state: MessagesState) -> Any:
        known = memory.invoke({"messages": [state["messages"][-1].text]})["messages"]
        return {"messages": [AIMessage("+".join(one.text for one in known))]}

    graph = chain(recall).compile(saver)
    for text in ("Yes", "Card", "Yes"):
        await asyncio.to_thread(graph.invoke, {"messages": [HumanMessage(text)]}, config_of(thread_id))
    return graph


@pytest.mark.parametrize(("id_prefix", "imports"), [("row-", True), ("", True), ("", False)])
async def test_an_edit_of_an_old_turn_begins_before_it(stage: Stage, id_prefix: str, imports: bool) -> None:
    graph = await with_three_turns(stage.thread_id, InMemorySaver())
    rows = await rows_of(graph, stage.thread_id, id_prefix)
    for at, text, reply in [(4, "Yes", "Yes+Card+Yes"), (2, "Edit", "Yes+Edit"), (0, "Edit", "Edit")]:
        messages = [*(rows[:at] if imports else ()), rows[at] | {"content": text}]
        outcome = await stage.take(moves(graph), await stage.ask({"messages": messages}, new_branch=True))
        assert texts(outcome) == [*(row["content"] for row in rows[:at]), text, reply]


async def test_an_edit_of_a_turn_that_the_state_has_trimmed(stage: Stage) -> None:
    graph = await with_three_turns(stage.thread_id, InMemorySaver())
    rows = await rows_of(graph, stage.thread_id, "")
    await graph.aupdate_state(config_of(stage.thread_id), {"messages": [RemoveMessage(row["id"]) for row in rows[:4]]})
    outcome = await stage.turn(moves(graph), {"messages": rows[:2] + user_input("Edit")["messages"]})
    assert texts(outcome) == ["Yes", "Yes", "Edit", "Yes+Edit"]


async def test_an_edit_without_older_checkpoints_and_the_way_out(stage: Stage) -> None:
    graph = await with_three_turns(stage.thread_id, saver := InMemorySaver())
    rows, checkpoints = await rows_of(graph, stage.thread_id), saver.storage[stage.thread_id][""]
    for id in sorted(checkpoints)[:-1]:
        del checkpoints[id]
    failed = await stage.turn(moves(graph), {"messages": rows[:2] + user_input("Edit")["messages"]}, "failed")
    assert failed.error.code == "edit_in_checkpointer"
    assert "from_checkpointer=False" in str(failed.error)
    retry = await stage.log.retry(failed.run_id)
    outcome = await stage.take(lambda run: invoke(run, graph, from_checkpointer=False), retry)
    assert texts(outcome) == ["Yes", "Yes", "Edit", "Edit"]


async def test_an_old_chat_without_the_option_fails_the_run(stage: Stage) -> None:
    graph = await with_old_chat(stage.thread_id)
    before = ledger.entries()
    failed = await stage.turn(lambda run: invoke(run, graph), status="failed")
    assert (failed.error.code, ledger.entries()) == ("chat_in_checkpointer", before)
    assert texts(await stage.take(moves(graph), await stage.log.retry(failed.run_id)))[0] == "Old"
    assert texts(await stage.turn(lambda run: invoke(run, graph)))[0] == "Old"  # runlog has a checkpoint now


async def test_a_new_chat_needs_no_option(stage: Stage) -> None:
    graph = await with_old_chat("another thread")
    assert texts(await stage.turn(lambda run: invoke(run, graph)))[0] == "Hello"


async def test_the_option_needs_a_checkpointer(stage: Stage) -> None:
    failed = await stage.turn(moves(chain(says("Done")).compile()), status="failed")
    assert "compiled with its old checkpointer" in str(failed.error)
