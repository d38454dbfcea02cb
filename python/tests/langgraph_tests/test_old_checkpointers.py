"""A chat moves to runlog from each of LangGraph's checkpointers."""

import asyncio
import os
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from channel_kinds import use_channel
from comparison import Script, essence, plain
from features import REFUND, agent, chain
from langchain.agents.middleware import HumanInTheLoopMiddleware, before_model
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.checkpoint.postgres.aio import AsyncPostgresSaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.types import Command
from payments import YES
from test_checkpoint_import import config_of, moves, texts

import ledger
import runlog
from postgres import Postgres
from stage import Stage, resume_input


class BlockingSaver(InMemorySaver):
    aget_tuple, alist = BaseCheckpointSaver.aget_tuple, BaseCheckpointSaver.alist


@pytest.fixture(scope="session")
def postgres() -> Iterator[str]:
    with Postgres() as server:
        with PostgresSaver.from_conn_string(address := f"host={server.folder} user=test dbname=postgres") as saver:
            saver.setup()
        yield address


@asynccontextmanager
async def opened() -> AsyncIterator[Any]:
    """Opens the checkpointer of the test, also in the process of a host."""
    kind, address = os.environ["SAVER"], os.environ["DATABASE"]
    if awaiting := {"SQLite": AsyncSqliteSaver, "Postgres": AsyncPostgresSaver}.get(kind):
        async with awaiting.from_conn_string(address) as saver:
            yield saver
    elif blocking := {"blocking SQLite": SqliteSaver, "blocking Postgres": PostgresSaver}.get(kind):
        with blocking.from_conn_string(address) as saver:
            yield saver
    else:
        yield InMemorySaver() if kind == "memory" else BlockingSaver()


@pytest.fixture(params=["memory", "blocking memory", "SQLite", "blocking SQLite", "Postgres", "blocking Postgres"])
async def saver(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> AsyncIterator[Any]:
    address = request.getfixturevalue("postgres") if "Postgres" in request.param else str(tmp_path / "chats.db")
    monkeypatch.setenv("SAVER", request.param)
    monkeypatch.setenv("DATABASE", address)
    async with opened() as saver:
        yield saver


@pytest.fixture(autouse=True)
def _channel() -> None:
    """Ignores RUNLOG_CHANNEL, because these tests choose their channels."""


@pytest.fixture(params=["plain", "delta", "transcript"])
def channel(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, saver: Any) -> None:
    if request.param == "transcript" and not isinstance(saver, InMemorySaver):
        pytest.skip("LangGraph's checkpointers for databases cannot store a TranscriptChannel")
    use_channel(request.param, monkeypatch)


def consulting(saver: Any) -> Any:
    """The reply says how many messages a subgraph remembers. The graph cannot list that subgraph."""
    count = chain(lambda state: {"messages": [("ai", f"{len(state['messages'])} known")]})
    experts = {"law": count.compile(checkpointer=True)}
    return chain(lambda _: {"messages": experts["law"].invoke({"messages": ["Help"]})["messages"][-1:]}).compile(saver)


@pytest.mark.usefixtures("channel")
async def test_the_checkpointer_is_only_read(stage: Stage, saver: Any) -> None:
    graph, config = consulting(saver), config_of(stage.thread_id)
    for text in ("Older", "Old"):
        await asyncio.to_thread(graph.invoke, {"messages": [text]}, config)
    before = await asyncio.to_thread(lambda: [*saver.list(config)])
    await stage.turn(moves(graph), "New")
    new = ["New", "5 known", "More", "7 known"]
    assert texts(await stage.turn(moves(graph), "More")) == ["Older", "1 known", "Old", "3 known", *new]
    assert await stage.contents() == new
    assert await asyncio.to_thread(lambda: [*saver.list(config)]) == before


@pytest.mark.usefixtures("channel")
@pytest.mark.parametrize("saver", ["memory", "SQLite", "Postgres"], indirect=True)
async def test_an_edit_of_an_old_message(stage: Stage, saver: Any) -> None:
    graph = consulting(saver)
    for text in ("Older", "Old"):
        await graph.ainvoke({"messages": [text]}, config_of(stage.thread_id))
    shown = [("user", "Older"), ("assistant", "1 known"), ("user", "Edited")]
    messages = [{"id": text, "role": role, "content": text} for role, text in shown]
    assert texts(await stage.turn(moves(graph), {"messages": messages})) == ["Older", "1 known", "Edited", "3 known"]


def refunding(saver: Any) -> Any:
    @before_model
    async def pause(state: Any, _: Any) -> None:
        await ledger.reach(f"after {state['messages'][-1].type}")

    return agent(Script(rounds=[[REFUND]]), pause, HumanInTheLoopMiddleware({"refund": True}), checkpointer=saver)


async def host(run: runlog.Run) -> Any:
    async with opened() as saver:
        return await moves(refunding(saver))(run)


@pytest.mark.parametrize("saver", [pytest.param("SQLite", marks=pytest.mark.short), "Postgres"], indirect=True)
async def test_kills_and_an_approval_after_the_move(stage: Stage, saver: Any) -> None:
    graph = refunding(saver)

    async def alone(text: str) -> Any:
        await graph.ainvoke({"messages": [text]}, config_of(stage.thread_id))
        return await graph.ainvoke(Command(resume=YES), config_of(stage.thread_id))

    await alone("Old")
    await stage.kill_at(host, run_id := await stage.ask("New"), "after human")
    await stage.take(host, run_id, "waiting")
    await stage.kill_at(host, run_id := await stage.ask(resume_input(*await stage.interrupts(), YES)), "after tool")
    moved, expected = (await stage.take(host, run_id)).result, await alone("New")
    assert plain([*map(essence, moved["messages"])]) == plain([*map(essence, expected["messages"])])
    prompts = [*map(plain, ledger.entries("prompt"))]
    assert (prompts[2:4], len(ledger.entries("tool"))) == (prompts[4:], 3)
