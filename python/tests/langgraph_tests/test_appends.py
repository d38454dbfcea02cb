"""A node costs one append, and no writes wait for a checkpoint that does not come."""

from typing import Annotated, Any, TypedDict

import pytest
from graphs import runs, sequence
from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage
from langchain_core.runnables import RunnableConfig
from langgraph.func import entrypoint, task
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

import runlog
from runlog._lease._append_sender import AppendSender
from runlog.langgraph import invoke
from runlog.langgraph._callback_handler_group import HandlerGroup
from runlog.langgraph._state._state_store import StateStore
from stage import Stage, until

NODES = 10
TEXTS = [f"text {number}" for number in range(NODES)]


@pytest.fixture(autouse=True)
def _channel() -> None:
    """Ignores RUNLOG_CHANNEL. LangGraph itself waits for the writes of a DeltaChannel."""


@pytest.fixture
def appends(monkeypatch: pytest.MonkeyPatch) -> list[list[bytes]]:
    """The appends of this process. Deferred events wait for the next one, however slow the machine is."""
    sent, send = list[list[bytes]](), AppendSender._send

    async def noting(sender: AppendSender, events: list[bytes], *, was_batched: bool) -> None:
        sent.append(events)
        await send(sender, events, was_batched=was_batched)

    monkeypatch.setattr(AppendSender, "_send", noting)
    # The appends of a long request would bypass that method.
    monkeypatch.setattr("runlog._cluster._append_batching.AppendBatcher._usable_stream", lambda _: None)
    monkeypatch.setattr("runlog._lease._append_sender._DEFER_TIME", 300)
    return sent


def says(text: str, kind: str = "async") -> Any:
    async def awaiting(_: MessagesState) -> dict[str, Any]:
        return {"messages": [AIMessage(text)]}

    return awaiting if kind == "async" else lambda _: {"messages": [AIMessage(text)]}


def parallel(*nodes: Any, state: Any = MessagesState) -> Any:
    builder = StateGraph(state)
    for index, node in enumerate(nodes):
        builder.add_node(f"node{index}", node).add_edge(START, f"node{index}")
    return builder.compile()


@pytest.mark.short
@pytest.mark.parametrize("stream_custom", [False, True])  # LangGraph then runs each node as a task
@pytest.mark.parametrize("kind", ["async", "blocking"])
async def test_a_node_costs_one_append(stage: Stage, appends: list[Any], kind: str, stream_custom: bool) -> None:
    graph = sequence(*(says(text, kind) for text in TEXTS))
    for _ in range(2):
        appends.clear()
        await stage.turn(lambda run: invoke(run, graph, stream_custom=stream_custom))
        assert len(appends) <= NODES + 1  # and the end of the run
    assert await stage.contents("assistant") == TEXTS * 2


@pytest.mark.short
async def test_no_node_begins_before_the_one_before_it_is_stored(stage: Stage) -> None:
    def checking(number: int) -> Any:
        async def node(_: MessagesState) -> dict[str, Any]:
            # These requests block the event loop, so no append can catch up.
            run_id = runlog.current_run().run_id
            messages = stage.cluster.get(f"/v1/runs/{run_id}/transcript")["messages"]
            assert [one["content"] for one in messages if one["role"] == "assistant"] == TEXTS[:number]
            if number:  # no node comes before the first. The records of the input can go with its result
                assert len(stage.cluster.step_records(run_id)) == number + 2
            return {"messages": [AIMessage(TEXTS[number])]}

        return node

    await stage.turn(runs(sequence(*map(checking, range(NODES)))))


def stored_channels(run: runlog.Run) -> list[str]:
    """Returns the channels of the writes that the log has confirmed since the newest checkpoint of each graph."""
    state = run._execution.singleton(StateStore).state
    newest = [(*graph, state.newest_checkpoint(*graph) or "") for graph in state.checkpoints]
    return [channel for checkpoint in newest for channel, _ in state.writes[checkpoint].values()]


@pytest.fixture
def endless_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    """Writes that expect a checkpoint are not stored without it."""
    monkeypatch.setattr("runlog.langgraph._state._state_store._TURNS_TO_CHECKPOINT", 10**12)


@pytest.mark.usefixtures("endless_wait")
async def test_a_finished_node_is_stored_while_another_one_runs(stage: Stage) -> None:
    async def waits(_: MessagesState) -> None:
        await until(lambda: "messages" in stored_channels(runlog.current_run()))

    await stage.turn(runs(parallel(says("Done"), waits)))
    assert await stage.contents("assistant") == ["Done"]


@pytest.mark.usefixtures("endless_wait")
async def test_a_functional_task_is_stored_while_its_entrypoint_runs(stage: Stage) -> None:
    @task
    async def fetch() -> str:
        return "Done"

    @entrypoint()
    async def flow(_: Any) -> str:
        result: str = await fetch()
        await until(lambda: "__return__" in stored_channels(runlog.current_run()))
        return result

    assert (await stage.turn(runs(flow, "go"))).result == "Done"


async def test_the_last_node_is_stored_if_another_one_has_paused(stage: Stage) -> None:
    async def finishes_later(state: MessagesState) -> Any:
        await until(lambda: "__interrupt__" in stored_channels(runlog.current_run()))
        return await says("Done")(state)

    await stage.turn(runs(parallel(lambda _: interrupt("Go on?"), finishes_later)), status="waiting")
    assert await stage.contents("assistant") == ["Done"]


async def test_the_last_node_is_stored_if_a_reducer_raises(stage: Stage) -> None:
    def refuse(old: str, new: str) -> str:
        raise ValueError("no")

    class State(TypedDict):
        verdict: Annotated[str, refuse]

    channels = []

    async def agent(run: runlog.Run) -> None:
        with pytest.raises(ValueError, match="no"):
            await invoke(run, sequence(lambda _: {"verdict": "x"}, state=State), {})
        channels.extend(stored_channels(run))

    await stage.turn(agent)
    assert "verdict" in channels


async def test_the_last_node_is_stored_while_the_reader_of_a_subgraph_is_busy(stage: Stage) -> None:
    inner = sequence(says("Done"))

    async def reads(state: MessagesState) -> None:
        async for _ in inner.astream(state, stream_mode=["updates", "custom"]):  # the checkpoint follows this part
            await until(lambda: "messages" in stored_channels(runlog.current_run()))

    await stage.turn(runs(sequence(reads)))


async def test_a_graph_that_runs_one_task_at_a_time(stage: Stage) -> None:
    """LangGraph then calls the checkpointer for a checkpoint only when it has returned from the writes."""
    graph = sequence(*map(says, TEXTS))
    await stage.turn(runs(graph, None, {"max_concurrency": 1}))
    assert await stage.contents("assistant") == TEXTS


async def test_a_group_forwards_each_event_of_its_handlers(stage: Stage) -> None:
    handlers: list[BaseCallbackHandler] = []

    async def node(_: MessagesState, config: RunnableConfig) -> None:
        [group] = [one for one in config["callbacks"].handlers if isinstance(one, HandlerGroup)]
        handlers.extend(group.handlers)

    await stage.turn(runs(sequence(node)))
    events = {name for handler in handlers for name in vars(type(handler)) if name.startswith("on_")}
    assert events == {name for name in vars(HandlerGroup) if name.startswith("on_")}
