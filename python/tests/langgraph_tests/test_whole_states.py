"""A turn reads only the records since the newest whole state, and everything works across that point."""

import asyncio
import random
from collections import deque
from contextlib import suppress
from types import SimpleNamespace
from typing import Annotated, Any, TypedDict
from unittest import mock

import graphs
import pytest
from comparison import Script
from features import chain
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import MessagesState
from langgraph.graph.message import add_messages
from test_storage import ECHO, branch, echo
from test_subgraph_memory import agent_with
from whole_states import write_whole_states

import ledger
import runlog
from old_chat import load_old_chat
from runlog._cluster import _nodes
from runlog._steps._execution import Execution
from runlog.langgraph import checkpointer, invoke
from stage import Stage, resume_input


@pytest.fixture
def often(monkeypatch: pytest.MonkeyPatch) -> None:
    write_whole_states(monkeypatch, every=2)


def has_whole_state(stage: Stage, run_id: str) -> bool:
    return any("state" in record for record in stage.cluster.step_records(run_id))


async def turns(stage: Stage, agent: Any, texts: Any) -> list[str]:
    return [(await stage.turn(agent, text)).run_id for text in texts]


def windowed(chance: random.Random) -> Any:
    """Keeps six messages. A reply names the user messages that its model has got."""

    def reply(state: MessagesState) -> dict[str, Any]:
        questions = [message.text for message in state["messages"] if message.type == "human"]
        removals = [RemoveMessage(message.id) for message in state["messages"][:-5]]
        return {"messages": [*removals, AIMessage(f"{'+'.join(questions)} {chance.randbytes(4000).hex()}")]}

    return graphs.sequence(reply)


async def served_turn(stage: Stage, input: Any) -> str:
    run_id = await stage.ask(input)
    assert await stage.status(run_id) == "completed"
    return run_id


@pytest.mark.short
async def test_a_host_reads_no_more_of_an_old_chat(stage: Stage) -> None:
    agent, bytes_read, run_ids = graphs.runs(windowed(random.Random(1))), [], []
    for number in range(56):
        with mock.patch.object(_nodes, "json_of", wraps=_nodes.json_of) as spy:
            async with stage.serving(agent):  # this host has never seen the thread
                run_ids.append(await served_turn(stage, str(number)))
        bytes_read.append(sum(len(call.args[-1]) for call in spy.call_args_list))
    assert [number for number, run_id in enumerate(run_ids) if has_whole_state(stage, run_id)] == [*range(8, 56, 8)]
    assert sum(bytes_read[48:]) < 1.2 * sum(bytes_read[32:40])
    assert (await stage.contents("assistant"))[-1].startswith("52+53+54+55 ")


@pytest.mark.parametrize("invokes", [False, True])
async def test_an_agent_that_always_uses_its_messages_never_blocks(stage: Stage, invokes: bool) -> None:
    async def agent(run: runlog.Run) -> None:
        if invokes:
            await ECHO(run)
        assert run.messages[0]["content"] == "a" * 200_000

    with mock.patch.object(_nodes.Nodes, "copy", side_effect=AssertionError("the read blocks")):
        async with stage.serving(agent):
            for text in ("a" * 200_000, "b", "c"):
                await served_turn(stage, text)


def window(old: Any, new: Any) -> deque[Any]:
    return deque(add_messages([*old], new), maxlen=10)


async def test_messages_that_are_no_list_stay(stage: Stage) -> None:
    class State(TypedDict):
        messages: Annotated[deque[Any], window]

    await turns(stage, graphs.runs(graphs.sequence(lambda state: echo(state), state=State)), "abc")
    assert await stage.contents("assistant") == ["a", "a+b", "a+b+c"]


@pytest.mark.parametrize("is_changed_in_place", [False, True])
async def test_the_final_state_is_the_stored_one(stage: Stage, is_changed_in_place: bool) -> None:
    def reply(_: Any) -> Any:
        return {"messages": [AIMessage("Done", additional_kwargs={"pair": (1, 2)})]}

    def judge(state: Any) -> None:
        state["messages"].insert(0, HumanMessage("Judge this"))

    agent = graphs.runs(graphs.sequence(reply, judge) if is_changed_in_place else graphs.sequence(reply))
    await stage.turn(agent)
    await stage.twice(agent)


@pytest.mark.usefixtures("often")
@pytest.mark.parametrize("uses_messages", [False, True])
async def test_an_outage_during_a_deferred_read_fails_no_run(stage: Stage, uses_messages: bool) -> None:
    async def agent(run: runlog.Run) -> Any:
        return run.messages if uses_messages else await ECHO(run)

    await turns(stage, ECHO, "abc")
    run_id = await stage.ask("d")
    outage = runlog.RunlogError("unavailable", "no leader")
    with mock.patch("runlog._deferred_branch.read_branch", side_effect=outage), suppress(runlog.RunlogError):
        await stage.log.record(agent, run_id=run_id)
    assert (await stage.log.run(run_id))["status"] == "running"


@pytest.mark.usefixtures("often")
class TestAcrossWholeStates:
    @pytest.mark.short
    async def test_an_edit_of_a_turn_long_ago(self, stage: Stage) -> None:
        run_ids = await turns(stage, ECHO, "abcdefg")
        assert [has_whole_state(stage, run_id) for run_id in run_ids] == [False, False, True, False, True, False, True]
        for parent, text in [(0, "x"), (3, "y")]:
            await stage.take(ECHO, await branch(stage, text, parentRunId=run_ids[parent]))
            await turns(stage, ECHO, "123")
        replies = await stage.contents("assistant")
        assert (replies[10], replies[14]) == ("a+x+1+2+3", "a+b+c+d+y+1+2+3")

    @pytest.mark.parametrize("deleted", [pytest.param(0, marks=pytest.mark.short), 2, 3, 4])
    async def test_a_deleted_run_fails_later_turns(self, stage: Stage, deleted: int) -> None:
        run_ids = await turns(stage, ECHO, "abcdef")
        stage.cluster.http.delete(f"/v1/runs/{run_ids[deleted]}").raise_for_status()
        error = (await stage.turn(ECHO, "g", "failed")).error
        assert error.code == "run_deleted"
        assert run_ids[deleted] in str(error)

    async def test_the_deletion_of_a_run_without_a_graph_does_no_harm(self, stage: Stage) -> None:
        await stage.turn(ECHO, "a")
        other = await stage.turn(lambda _: asyncio.sleep(0), "b")
        await turns(stage, ECHO, "cde")
        stage.cluster.http.delete(f"/v1/runs/{other.run_id}").raise_for_status()
        assert (await stage.turn(ECHO, "f")).result["messages"][-1].text == "a+b+c+d+e+f"

    async def test_the_memory_of_a_subgraph(self, stage: Stage) -> None:
        await turns(stage, agent_with(ledger.reach), "abcdef")
        assert (await stage.contents("assistant"))[-1] == "a+b+c+d+e+f"

    async def test_a_draft_is_published_in_a_later_turn(self, stage: Stage) -> None:
        class Drafted(MessagesState):
            draft: Any

        async def node(state: Drafted) -> Any:
            if "draft" not in state:
                return {"draft": await Script(text="Draft", is_exact=True).with_config(tags=["nostream"]).ainvoke("Go")}
            return {"messages": [state["draft"]]} if state["messages"][-1].text == "send" else {}

        await turns(stage, graphs.runs(chain(node, state=Drafted).compile()), [*"abcd", "send"])
        assert await stage.contents() == [*"abcd", "send", "Draft"]

    async def test_a_late_approval_stays_outdated(self, stage: Stage) -> None:
        agent = graphs.runs(graphs.chat())
        await stage.turn(agent, "!refund", "waiting")
        [asked] = await stage.interrupts()
        await turns(stage, agent, "abcd")
        error = (await stage.turn(agent, resume_input(asked, {"approved": True}), "failed")).error
        assert error.code == "interrupt_outdated"
        assert not ledger.entries("refund")

    async def test_the_serializer_encrypts_it(self, stage: Stage) -> None:
        cipher = SimpleNamespace(encrypt=lambda data: ("reversed", data[::-1]), decrypt=lambda _, data: data[::-1])
        graph = graphs.sequence(echo).copy({"checkpointer": InMemorySaver(serde=EncryptedSerializer(cipher))})

        async def agent(run: runlog.Run) -> Any:
            state = await invoke(run, graph, from_checkpointer=False)
            pieces = (await checkpointer(run)).store.format._pieces.all
            return state["messages"][-1].text, b"".join(piece for piece in pieces if isinstance(piece, bytes))

        await turns(stage, agent, ["secret", "b"])
        outcome = await stage.turn(agent, "c")
        assert has_whole_state(stage, outcome.run_id)
        reply, stored = outcome.result
        assert reply == "secret+b+c"
        assert b"terces" in stored
        assert b"secret" not in stored

    @pytest.mark.parametrize("stored_parts", [pytest.param(1, marks=pytest.mark.short), 2])
    async def test_a_host_dies_between_its_parts(self, stage: Stage, stored_parts: int) -> None:
        agent, chance = graphs.runs(graphs.chat()), random.Random(1)
        texts = [chance.randbytes(300_000).hex() for _ in range(2)]
        await turns(stage, agent, texts)
        run_id, commit, dies = await stage.ask("c"), Execution.commit, asyncio.Event()

        async def commit_and_hang(execution: Execution, *arguments: Any) -> None:
            await commit(execution, *arguments)
            if sum("statePart" in record for record in stage.cluster.step_records(run_id)) == stored_parts:
                dies.set()
                await asyncio.wait([execution.held_run.stopped])

        with mock.patch.object(Execution, "commit", commit_and_hang):
            first_host = asyncio.create_task(stage.log.record(agent, run_id=run_id))
            await asyncio.wait_for(dies.wait(), 180)
            first_host.cancel()
            await asyncio.wait([first_host])
        assert not has_whole_state(stage, run_id)
        await stage.take(agent, run_id)
        assert has_whole_state(stage, run_id)
        messages = (await stage.turn(agent, "d")).result["messages"]
        assert [message.text for message in messages if message.type == "human"] == [*texts, "c", "d"]

    @pytest.mark.short
    async def test_the_history_and_time_travel(self, stage: Stage) -> None:
        """Each action runs with runlog, and with LangGraph's own checkpointer."""
        graph, memory = graphs.sequence(graphs.sequence(echo)), InMemorySaver()
        config: Any = {"configurable": {"thread_id": "chat"}}

        async def with_both(action: Any) -> tuple[Any, Any]:
            async def agent(run: runlog.Run) -> Any:
                return await action(graph.copy({"checkpointer": await checkpointer(run)}))

            return (await stage.turn(agent)).result, await action(graph.copy({"checkpointer": memory}))

        def texts(values: Any) -> list[str]:
            return [message.text for message in values.get("messages", ())]

        async def history(app: Any) -> list[Any]:
            return [state async for state in app.aget_state_history(config)]

        async def say(app: Any, text: str, where: Any = config) -> list[str]:
            return texts(await app.ainvoke({"messages": [HumanMessage(text)]}, where))

        for text in "abcde":
            await with_both(lambda app, text=text: say(app, text))
        ours, theirs = await with_both(history)
        assert [texts(state.values) for state in ours] == [texts(state.values) for state in theirs]
        assert len(ours) == 15

        def own(app: Any) -> Any:
            return theirs if app.checkpointer is memory else ours

        inner = await with_both(lambda app: app.aget_state(own(app)[-2].tasks[0].state))
        assert [texts(state.values) for state in inner] == [["a", "a"]] * 2
        forked = await with_both(lambda app: say(app, "x", own(app)[-3].config))
        assert forked == (["a", "a", "x", "a+x"],) * 2
        for text in "yz":
            got, expected = await with_both(lambda app, text=text: say(app, text))
            assert got == expected

    async def test_an_agent_that_reads_its_messages_gets_all(self, stage: Stage) -> None:
        async def agent(run: runlog.Run) -> list[str]:
            await invoke(run, graphs.sequence(echo))
            return [message["content"] for message in run.messages if message["role"] == "user"]

        await turns(stage, agent, "abcd")
        assert (await stage.turn(agent, "e")).result == [*"abcde"]

    async def test_an_input_with_old_messages_repeats_none(self, stage: Stage) -> None:
        async def agent(run: runlog.Run) -> Any:
            return await invoke(run, graphs.sequence(echo), await stage.log.history(stage.thread_id))

        await turns(stage, agent, "abcd")
        assert len((await stage.turn(agent, "e")).result["messages"]) == 10


async def echoes(run: runlog.Run) -> None:
    await invoke(run, graphs.sequence(lambda _: ledger.note("node"), echo))


@pytest.mark.usefixtures("often")
async def test_a_chat_of_level_16_gets_a_whole_state(own_stage: Stage) -> None:
    await load_old_chat(own_stage, "16-two-turns")
    assert has_whole_state(own_stage, (await own_stage.turn(echoes, "c")).run_id)
    await own_stage.turn(echoes, "d")
    assert await own_stage.contents("assistant") == ["a", "a+b", "a+b+c", "a+b+c+d"]
