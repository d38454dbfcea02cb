"""A user does random things with LangGraph alone, with runlog, and with a move to runlog in the middle of the chat.

The model must get the same requests. The guide names the two intended differences:

- STOPPED_TEXT: the model gets the part of a stopped reply that the user has read. An entrypoint has its own history.
- FIXED_PAST: the turns before a move have one version, so the user does not go back to them.

RUNLOG_CHATS is the number of seeds.
"""

import asyncio
import os
import random
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import features
import pytest
from comparison import Script, essence
from features import LIMA, Routed, chain
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import entrypoint
from whole_states import write_whole_states
from workers import WORKERS, Noted

import runlog
from runlog.langgraph import invoke
from seeds import seeds
from stage import Stage

TURNS = 8


@dataclass(frozen=True)
class Turn:
    number: int
    follows: "Turn | None" = field(repr=False)
    action: str
    text: str
    status: str

    @property
    def reply(self) -> str:
        return f"Reply {self.number}"

    def branch(self) -> list["Turn"]:
        return [*(self.follows.branch() if self.follows else ()), self]


def draw(seed: int) -> tuple[list[Turn], int]:
    """Returns the turns of a chat, and the number of the first one after the move."""
    chance, turns = random.Random(seed), list[Turn]()
    move = chance.randrange(1, TURNS // 2)
    for number in range(TURNS):
        first = move if number >= move else 0  # FIXED_PAST
        action = chance.choice(["send", "send", "regenerate", "edit", "older version"]) if number > first else "send"
        follows, text = turns[-1] if turns else None, f"Message {number}"
        if action == "regenerate":
            follows, text = turns[-1].follows, turns[-1].text
        elif action == "edit":
            follows = chance.choice([one for one in turns[-1].branch() if one.number >= first]).follows
        elif action == "older version":
            follows = chance.choice(turns[first:])
        status = chance.choice(["completed", "completed", "cancelled", "failed"])
        turns.append(Turn(number, follows, action, text, status))
    return turns, move


class Provider(Script):
    """Fails or hangs in the middle of a turn's last reply, if the turn says so."""

    app: Any

    async def _astream(self, messages: list[BaseMessage], *_: Any, **options: Any) -> AsyncIterator[Any]:
        turn = self.app.turn
        self.app.requests.append([*map(essence, messages)])
        calls = bool(self.rounds) and messages[-1].type == "human"
        script = Script(text=f"Look {turn.number}" if calls else turn.reply, rounds=self.rounds, is_exact=True)
        for chunk in script._stream(messages, **options):
            yield chunk
            if not calls and turn.status == "failed":
                raise PermissionError("the quota is used up")
            if not calls and turn.status == "cancelled":
                self.app.hangs.set()
                await asyncio.Event().wait()


def with_tools(app: "App") -> Any:
    return features.agent(Provider(app=app, rounds=[[LIMA]]))


def with_guard(app: "App") -> Any:
    async def guard(state: Routed) -> Any:
        return {"topic": state.get("topic", "") + (await Script(text="Safe", is_exact=True).ainvoke("Judge")).text}

    async def answer(state: Routed) -> Any:
        return {"messages": [await Provider(app=app).ainvoke([("system", state["topic"]), *state["messages"]])]}

    return chain(guard, answer, state=Routed).compile()


def drawn_workers(seed: int) -> list[Any]:
    """Three seeds in a row have all kinds."""
    kinds = random.Random(seed // 3).sample(WORKERS, len(WORKERS))
    return kinds[seed % 3 :: 3]


def with_workers(app: "App") -> Any:
    """A Stop comes in one of the workers, or in the reply."""
    kinds = drawn_workers(app.seed)

    def pause_of(kind: Any) -> Any:
        async def pause() -> None:
            stops_in = random.Random(f"{app.seed} {app.turn.number}").choice([*kinds, None])
            if app.turn.status == "cancelled" and stops_in is kind:
                app.without_reply.add(app.turn)
                app.hangs.set()
                await asyncio.Event().wait()

        return pause

    async def answer(state: Noted) -> Any:
        return {"messages": [await Provider(app=app).ainvoke(state["messages"])]}

    return chain(*(kind(pause_of(kind)) for kind in kinds), answer, state=Noted).compile()


def as_entrypoint(app: "App") -> Any:
    @entrypoint()
    async def chat(input: Any, *, previous: Any = None) -> Any:
        messages = [*(previous or ()), *input["messages"]]
        reply = await Provider(app=app).ainvoke(messages)
        return entrypoint.final(value=reply, save=[*messages, reply])

    return chat


class App:
    """A chat whose turns use runlog from a number on."""

    def __init__(self, stage: Stage, build: Any, move: int, seed: int) -> None:
        self.requests: list[Any] = []
        self.seed = seed
        self.without_reply: set[Turn] = set()
        """The turns that were stopped before their reply began."""
        self._stage, self._move, self._thread_id = stage, move, f"{stage.thread_id}:{move}"
        self._graph = build(self).copy({"checkpointer": InMemorySaver()})
        self._has_messages = "messages" in self._graph.channels
        self._configs: dict[Turn | None, Any] = {}
        self._run_ids: dict[Turn | None, str] = {}
        self._old_thread = self._thread_id

    async def play(self, turns: list[Turn], stopped_text_from: int = TURNS) -> list[Any]:
        """Returns the requests. From a turn on, LangGraph alone gets STOPPED_TEXT with its input."""
        for turn in turns:
            self.turn, self.hangs = turn, asyncio.Event()
            if turn.number < self._move:
                await self._alone(turn, stopped_text_from)
            else:
                await self._with_runlog(turn)
                await self._reload(turn)
        return self.requests

    async def _alone(self, turn: Turn, stopped_text_from: int) -> None:
        messages, last = [HumanMessage(turn.text)], turn.follows
        has_stopped_text = last and last.status == "cancelled" and last not in self.without_reply
        if has_stopped_text and last.number >= stopped_text_from and self._has_messages:
            messages = [AIMessage(last.reply), *messages]
        config = self._configs.get(last, {"configurable": {"thread_id": f"{self._thread_id}:{turn.number}"}})
        work = self._graph.ainvoke({"messages": messages}, config, stream_mode="messages", durability="sync")
        running = asyncio.create_task(work)
        if turn.status == "cancelled":
            await self._until_it_hangs(running)
            running.cancel()
        with suppress(PermissionError, asyncio.CancelledError):
            await running
        self._old_thread = config["configurable"]["thread_id"]
        self._configs[turn] = (await self._graph.aget_state({"configurable": {"thread_id": self._old_thread}})).config

    async def _with_runlog(self, turn: Turn) -> None:
        async def agent(run: runlog.Run) -> Any:
            input = None if self._has_messages else {"messages": [HumanMessage(run.messages[-1]["content"])]}
            config: Any = {"configurable": {"thread_id": self._old_thread}}
            return await invoke(run, self._graph, input, config, from_checkpointer=True)

        parent = self._run_ids.get(turn.follows)
        place = {} if turn.action == "send" else {"parent_run_id": parent, "new_branch": not parent}
        input = {"messages": [{"id": turn.text, "role": "user", "content": turn.text}]}
        run_id = self._run_ids[turn] = await self._stage.ask(input, thread_id=self._thread_id, **place)
        running = asyncio.create_task(self._stage.take(agent, run_id, turn.status))
        if turn.status == "cancelled":
            await self._until_it_hangs(running)
            await self._stage.log.cancel(run_id)
        await running
        assert "Secret" not in str(await self._stage.events(run_id))

    async def _until_it_hangs(self, running: asyncio.Task[Any]) -> None:
        hangs = self.hangs
        running.add_done_callback(lambda _: hangs.set())
        await hangs.wait()

    async def _reload(self, newest: Turn) -> None:
        expected = []
        for turn in (one for one in newest.branch() if one.number >= self._move):
            has_reply = turn.status != "failed" and turn not in self.without_reply
            expected += [turn.text, turn.reply] if has_reply else [turn.text]
        messages = (await self._stage.log.history(self._thread_id))["messages"]
        texts = [one for one in messages if one["role"] != "tool" and not one.get("toolCalls")]
        chat = [
            one for one in texts if "subagentRunId" not in one and "langgraph.worker" not in one.get("metadata", ())
        ]
        assert [one["content"] for one in chat] == expected


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("RUNLOG_CHATS", "3"))))
@pytest.mark.parametrize("build", [with_tools, with_guard, with_workers, as_entrypoint])
async def test_the_model_gets_the_same_requests(
    stage: Stage, build: Any, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_whole_states(monkeypatch, every=seed % 3)
    turns, middle = draw(seed)
    for move in (0, middle):
        expected = await App(stage, build, TURNS, seed).play(turns, stopped_text_from=move)
        assert await App(stage, build, move, seed).play(turns) == expected, turns


def test_the_first_seeds_have_all_actions() -> None:
    chats = [draw(seed)[0] for seed in range(3)]
    assert {turn.action for turns in chats for turn in turns} == {"send", "regenerate", "edit", "older version"}
    assert {turn.status for turns in chats for turn in turns} == {"completed", "cancelled", "failed"}
    assert any(first.status != "completed" and second.follows for first, second, *_ in chats)
    assert {kind for seed in range(3) for kind in drawn_workers(seed)} == {*WORKERS}
