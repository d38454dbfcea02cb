"""The messages that an app imports decide which state of an old chat goes on."""

import operator
import os
import random
from typing import Annotated, Any

import pytest
from features import chain
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import entrypoint
from langgraph.graph import MessagesState
from langgraph.types import Command, interrupt

import runlog
from runlog.langgraph import invoke
from seeds import seeds
from stage import Stage, user_input

REPLIES = {"Card": "Saved", "Pay": "Sure?"}
BOTH = ("user", "assistant")
with_any_ids = pytest.mark.parametrize("kept_ids", [BOTH, ("user",), ()])


class State(MessagesState):
    heard: Annotated[list[str], operator.add]


def answer(state: State) -> Any:
    text = state["messages"][-1].text
    return {"messages": [AIMessage(REPLIES.get(text, "Done"))], "heard": [text]}


def critic(_: State) -> Any:
    return {"messages": [HumanMessage("Fine")]}


def trims_to(count: int) -> Any:
    return lambda state: {"messages": [RemoveMessage(one.id) for one in state["messages"][:-count]]}


class App:
    """Has a table with the visible messages. Those of the roles in `kept_ids` have the ids of the checkpoint."""

    def __init__(self, stage: Stage, kept_ids: tuple[str, ...], *nodes: Any) -> None:
        self.stage, self.kept_ids, self.rows = stage, kept_ids, list[Any]()
        self.graph = chain(answer, *nodes, state=State).compile(InMemorySaver())
        self.config = {"configurable": {"thread_id": stage.thread_id}}

    async def chat(self, *texts: str, durability: str = "async") -> "App":
        for text in texts:
            asked = HumanMessage(text, id=f"asked-{len(self.rows)}")
            state = await self.graph.ainvoke({"messages": [asked]}, self.config, durability=durability)
            reply = [one for one in state["messages"] if one.type == "ai"][-1]
            for role, one in zip(BOTH, (asked, reply), strict=True):
                id = one.id if role in self.kept_ids else f"row-{one.id}"
                self.rows.append({"id": id, "role": role, "content": one.text})
        return self

    async def send(self, rows: list[Any], status: str = "completed", **members: str) -> runlog.Outcome:
        run_id = await self.stage.ask(
            {"messages": [*rows, user_input("New")["messages"][0] | members]}, new_branch=True
        )
        return await self.stage.take(lambda run: invoke(run, self.graph, from_checkpointer=True), run_id, status)


@with_any_ids
async def test_an_equal_reply_does_not_hide_an_edit(stage: Stage, kept_ids: Any) -> None:
    app = await App(stage, kept_ids, trims_to(4)).chat("Hi", "Card", "Go")
    assert (await app.send(app.rows[:2])).result["heard"] == ["Hi", "New"]


@pytest.mark.parametrize("last", ["Go", "Pay"])
async def test_an_edit_that_only_deleted_checkpoints_could_show(stage: Stage, last: str) -> None:
    app = await App(stage, BOTH, trims_to(4)).chat("Hi", "Card", last)
    checkpoints = app.graph.checkpointer.storage[stage.thread_id][""]
    for id in sorted(checkpoints)[:-1]:
        del checkpoints[id]
    assert (await app.send(app.rows[:2], "failed")).error.code == "edit_in_checkpointer"
    assert (await app.send(app.rows)).result["heard"] == ["Hi", "Card", last, "New"]


@pytest.mark.parametrize("gap", ["no source", "exit", "undecodable"])
async def test_a_history_with_gaps_goes_on_and_hides_no_edit(stage: Stage, gap: str) -> None:
    app = await App(stage, ()).chat("Hi", "Card", "Pay", durability="exit" if gap == "exit" else "sync")
    serde, checkpoints = app.graph.checkpointer.serde, app.graph.checkpointer.storage[stage.thread_id][""]
    for id, (body, dumped, parent) in checkpoints.items():
        metadata = serde.loads_typed(dumped)
        if gap == "no source":
            del metadata["source"]
        is_broken = gap == "undecodable" and metadata["step"] == 4
        checkpoints[id] = (("msgpack", b"\xc1") if is_broken else body, serde.dumps_typed(metadata), parent)
    for rows in ([], app.rows):
        assert (await app.send(rows)).result["heard"] == ["Hi", "Card", "Pay", "New"]
    assert (await app.send(app.rows[:4], "failed")).error.code == "edit_in_checkpointer"


async def test_only_a_possible_edit_needs_earlier_checkpoints(stage: Stage) -> None:
    app = await App(stage, BOTH).chat("Hi", "Card")
    read = app.graph.checkpointer.get_tuple

    def only_newest(config: Any) -> Any:
        if read(config).checkpoint["id"] != read(app.config).checkpoint["id"]:
            raise ConnectionError("the database is down")
        return read(app.config)

    app.graph.checkpointer.get_tuple = only_newest
    assert (await app.send(app.rows)).result["heard"] == ["Hi", "Card", "New"]
    assert "the database is down" in str((await app.send(app.rows[:2], "failed")).error)


@with_any_ids
async def test_only_ids_tell_equal_turns_apart(stage: Stage, kept_ids: Any) -> None:
    app = await App(stage, kept_ids).chat("Yes", "Pay", "Yes")
    if kept_ids:
        assert (await app.send(app.rows[4:])).result["heard"] == ["Yes", "Pay", "Yes", "New"]
    else:
        assert "ids" in str((await app.send(app.rows[4:], "failed")).error)


@with_any_ids
async def test_a_hidden_user_message_is_no_edit(stage: Stage, kept_ids: Any) -> None:
    app = await App(stage, kept_ids, critic).chat("Hi", "Pay")
    assert (await app.send(app.rows)).result["heard"] == ["Hi", "Pay", "New"]


async def test_a_hidden_user_message_does_not_hide_an_interrupt(stage: Stage) -> None:
    app = await App(stage, BOTH, critic, lambda _: interrupt("Sure?")).chat("Pay")
    assert (await app.send(app.rows, "failed")).error.code == "interrupt_in_checkpointer"


async def test_the_decision_about_an_interrupt_is_not_hidden(stage: Stage) -> None:
    app = await App(stage, BOTH, lambda _: {"messages": [interrupt("How?")]}).chat("Pay")
    await app.graph.ainvoke(Command(resume="Card"), app.config)
    assert (await app.send(app.rows, "failed")).error.code == "edit_in_checkpointer"


async def test_an_edit_of_the_first_imported_message_keeps_older_turns(stage: Stage) -> None:
    app = await App(stage, ()).chat("Pay", "Card", "Go")
    await app.send(app.rows[2:])
    assert (await app.send([])).result["heard"] == ["Pay", "New"]


async def test_the_id_of_a_trimmed_message_shows_its_edit(stage: Stage) -> None:
    app = await App(stage, BOTH, trims_to(2)).chat("Hi", "Card", "Go")
    assert (await app.send([], id=app.rows[2]["id"])).result["heard"] == ["Hi", "New"]


@pytest.mark.parametrize("kept", [1, 2])
async def test_an_entrypoint_whose_messages_have_no_ids(stage: Stage, kept: int) -> None:
    @entrypoint(InMemorySaver())
    def chat(text: str, *, previous: Any = None) -> Any:
        messages = [*(previous or ()), HumanMessage(text), AIMessage("Done"), HumanMessage("Fine")]
        return entrypoint.final(value={"heard": [one.text for one in messages[::3]]}, save=messages)

    rows, texts = [], ["Hi", "Card"]
    for text in texts:
        await chat.ainvoke(text, {"configurable": {"thread_id": stage.thread_id}})
        rows += [*user_input(text)["messages"], {"id": text, "role": "assistant", "content": "Done"}]
    input = {"messages": rows[: 2 * kept] + user_input("New")["messages"]}
    outcome = await stage.turn(lambda run: invoke(run, chat, "New", from_checkpointer=True), input)
    assert outcome.result["heard"] == [*texts[:kept], "New"]


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("RUNLOG_CHATS", "20"))))
async def test_the_state_is_that_of_the_kept_turns(stage: Stage, seed: int) -> None:
    chance = random.Random(seed)
    texts = chance.choices(["Yes", "Yes", "Go", "Pay", "Fine"], k=chance.randint(2, 5))
    nodes = [node for node in (critic, trims_to(chance.randint(2, 6))) if chance.random() < 0.5]
    app = await App(stage, chance.choice([BOTH, ("user",), ("assistant",), (), ()]), *nodes).chat(*texts)
    end = chance.choice([len(texts), chance.randrange(1, len(texts))])
    start = chance.choice([0, chance.randrange(end)])
    rows = app.rows[2 * start : 2 * end]
    places = sum(texts[at : at + end - start] == texts[start:end] for at in range(len(texts)))
    if places > 1 and not app.kept_ids:
        assert (await app.send(rows, "failed")).error.code == "edit_in_checkpointer"
        return
    alone = await App(stage, (), *nodes).chat(*texts[:end], "New")
    expected, state = (await alone.graph.aget_state(alone.config)).values, (await app.send(rows)).result
    assert state["heard"] == expected["heard"]
    assert [one.text for one in state["messages"]] == [one.text for one in expected["messages"]]
