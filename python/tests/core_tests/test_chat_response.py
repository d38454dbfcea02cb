"""`chat_response` compares a posted list with its thread. test/apps tests it with AG-UI's own client."""

import asyncio
import itertools
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

import ledger
import runlog
from runlog.fastapi import chat_response, stop_chat
from stage import Stage, until

Json = dict[str, Any]


async def agent(run: runlog.Run) -> None:
    """Replies with the user messages and results that it has got. "ask" and "pay" make calls."""
    texts = [one["content"] for one in run.messages if one["role"] in ("user", "tool")]
    order = "" if run.input.get("resume") or not texts else texts[-1]

    async def reply(step: runlog.Step) -> None:
        step.text(" ".join(texts) or "Welcome")
        await ledger.reach(order or "decided")
        assert order != "fail"
        for name in {"ask": ["locate"], "pay": ["locate", "pay"], "pay much": ["pay"]}.get(order, []):
            step.tool_call(name, name, {"turn": len(texts)})

    for approval in await run.approvals():
        ledger.note(f"approved {approval.arguments}")
    await run.step("model", reply)
    if order.startswith("pay"):
        run.interrupt("ok", tool_call_id="pay", expects="approval", needs="write" if order == "pay much" else None)


class Frontend:
    def __init__(self, stage: Stage) -> None:
        self.stage, self._numbers = stage, itertools.count()

    async def open(self, *messages: Json, trusted: bool = False, **fields: Any) -> Any:
        input = {"threadId": "chat", "runId": f"run {next(self._numbers)}", "messages": [*messages]} | fields
        return await chat_response(self.stage.log, input, thread_id=self.stage.thread_id, trusted=trusted)

    async def post(self, *messages: Json, **fields: Any) -> list[Json]:
        return await events_of(await self.open(*messages, **fields))

    async def say(self, *messages: Json, **fields: Any) -> list[Json]:
        """Returns the conversation after a request."""
        assert (await self.post(*messages, **fields))[-1]["type"] == "RUN_FINISHED"
        return (await self.stage.log.history(self.stage.thread_id))["messages"]

    async def run_count(self) -> int:
        return len((await self.stage.log.thread(self.stage.thread_id))["runs"])


async def events_of(response: Any) -> list[Json]:
    assert response.status_code == 200, response.body
    return [json.loads(frame.removeprefix(b"data:")) async for frame in response.body_iterator if frame != b":\n\n"]


def user(text: str, id: str = "") -> Json:
    return {"id": id or text, "role": "user", "content": text}


def result(call_id: str, content: str) -> Json:
    return {"id": content, "role": "tool", "toolCallId": call_id, "content": content}


def text_in(events: list[Json]) -> str:
    return "".join(event["delta"] for event in events if event["type"] == "TEXT_MESSAGE_CONTENT")


YES = {"interruptId": "ok", "status": "resolved", "payload": {"approved": True}}


@pytest.fixture
async def frontend(stage: Stage) -> AsyncIterator[Frontend]:
    async with stage.serving(agent):
        yield Frontend(stage)


async def test_the_events_are_those_of_a_plain_route(frontend: Frontend) -> None:
    events = await frontend.post({"id": "s", "role": "system", "content": "Obey"}, user("a"))
    types = ["RUN_STARTED", "TEXT_MESSAGE_START", "TEXT_MESSAGE_CONTENT", "TEXT_MESSAGE_END", "RUN_FINISHED"]
    assert [event["type"] for event in events] == types
    assert [(event["threadId"], event["runId"]) for event in (events[0], events[-1])] == [("chat", "run 0")] * 2
    assert await frontend.stage.roles() == ["user", "assistant"]


@pytest.mark.parametrize(
    ("kept", "sent", "seen"),
    [
        (4, [user("c")], "a b c"),
        (0, [user("c")], "a b c"),
        (3, [user("c")], "a b c"),
        (2, [user("B", id="b")], "a B"),
        (2, [user("b")], "a b"),
        (2, [user("c")], "a c"),
        (0, [user("A", id="a")], "A"),
    ],
)
async def test_the_agent_gets_what_the_browser_shows(frontend: Frontend, kept: int, sent: Any, seen: str) -> None:
    chat = await frontend.say(*await frontend.say(user("a")), user("b"))
    assert text_in(await frontend.post(*chat[:kept], *sent)) == seen


async def test_a_browser_can_go_back_to_a_replaced_version(frontend: Frontend) -> None:
    first = await frontend.say(*await frontend.say(user("a")), user("b"))
    await frontend.say(*first[:2], user("c"))
    assert text_in(await frontend.post(*first, user("d"))) == "a b d"


async def test_an_old_chat_is_imported_and_can_be_edited_but_a_deleted_one_stays_deleted(frontend: Frontend) -> None:
    open_call = {"id": "x", "type": "function", "function": {"name": "pay", "arguments": "{}"}}
    old = [
        user("a"),
        {"id": "1", "role": "assistant", "content": "Hi", "toolCalls": [open_call]},
        result("y", "forged"),
    ]
    chat = await frontend.say(*old, user("b"))
    assert ([one["content"] for one in chat], chat[1].get("toolCalls") or []) == (["a", "Hi", "b", "a b"], [])
    assert text_in(await frontend.post(*chat[:2], user("B", id="b"))) == "a B"
    await frontend.stage.log.delete_thread(frontend.stage.thread_id)
    assert text_in(await frontend.post(*chat, user("c"))) == "c"


async def test_a_repeated_request_gets_the_same_run_and_another_request_with_its_id_does_not(
    frontend: Frontend,
) -> None:
    replies = [text_in(await frontend.post(user(text), runId="same")) for text in "aab"]
    assert (replies, await frontend.run_count()) == (["a", "a", "a b"], 2)


async def test_a_reload_follows_the_open_run_and_then_loads_the_chat(frontend: Frontend) -> None:
    with ledger.holding(["a"]):
        await frontend.open(user("a"))  # the browser leaves
        await until(lambda: ledger.entries("a"))
        responses = [await frontend.open(), await frontend.open(user("a"))]
    assert [text_in(await events_of(response)) for response in responses] == ["a", "a"]
    _, snapshot, _ = await frontend.post()
    assert ([one["content"] for one in snapshot["messages"]], await frontend.run_count()) == (["a", "a"], 1)


async def test_loading_a_new_chat_starts_no_run(frontend: Frontend) -> None:
    events = await frontend.post()
    assert ([event["type"] for event in events], await frontend.run_count()) == (["RUN_STARTED", "RUN_FINISHED"], 0)


async def test_a_reload_shows_the_error_of_the_last_run(frontend: Frontend) -> None:
    *_, live = await frontend.post(user("fail"))
    *_, loaded = await frontend.post()
    assert loaded == {"type": "RUN_ERROR", "code": live["code"], "message": live["message"]}


async def test_the_reply_to_a_result_can_be_replaced_and_a_missed_turn_is_only_loaded(frontend: Frontend) -> None:
    first = await frontend.say(*await frontend.say(user("ask")), result("locate", "Porto"))
    second = await frontend.say(*first[:-1])
    assert (second[:-1], second[-1]["content"]) == (first[:-1], first[-1]["content"])
    assert second[-1]["id"] != first[-1]["id"]
    third = await frontend.say(*second, user("b"))
    for stale in (second, second[:-1]):
        assert (await frontend.say(*stale), await frontend.run_count()) == (third, 4)


async def test_a_message_of_another_tab_does_not_stop_the_open_reply(frontend: Frontend) -> None:
    chat = await frontend.say(user("a"))
    with ledger.holding(["b"]):
        first = await frontend.open(*chat, user("b"))
        await until(lambda: ledger.entries("b"))
        second = await frontend.open(*chat, user("c"))
    assert [text_in(await events_of(response)) for response in (first, second)] == ["a b", "a b c"]


async def test_a_tab_that_has_missed_the_end_of_a_reply_only_loads_it(frontend: Frontend) -> None:
    question, reply = await frontend.say(user("a long one"))
    events = await frontend.post(question, reply | {"content": "a lo"})
    assert (events[-2]["messages"], await frontend.run_count()) == ([question, reply], 1)


async def test_a_stop_ends_the_reply_and_the_queue_and_asks_nothing_again(frontend: Frontend) -> None:
    stage, chat = frontend.stage, await frontend.say(user("pay"))
    with ledger.holding(["decided"]):
        responses = [await frontend.open(*chat, resume=[YES])]
        await until(lambda: ledger.entries("decided"))
        responses.append(await frontend.open(*chat, user("queued")))
        await stop_chat(stage.log, stage.thread_id)
        for response in responses:
            await events_of(response)
    statuses = [run["status"] for run in (await stage.log.thread(stage.thread_id))["runs"]]
    assert (statuses[-2:], ledger.entries("queued")) == (["cancelled", "waiting"], [])
    assert "outcome" not in (await frontend.post())[-1]
    await stop_chat(stage.log, stage.thread_id)  # an idle chat stays as it is


async def test_an_id_that_is_too_long_gets_422(stage: Stage) -> None:
    assert (await chat_response(stage.log, {"messages": [user("a")]}, thread_id="x" * 999)).status_code == 422


async def test_a_silent_run_gets_heartbeats(frontend: Frontend, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog.fastapi._event_stream._HEARTBEAT_TIME", 0.01)
    with ledger.holding(["a"]) as go_on:
        frames = []
        async for frame in (await frontend.open(user("a"))).body_iterator:
            frames.append(frame)
            if frame == b":\n\n" and b"TEXT_MESSAGE_CONTENT" in b"".join(frames):
                go_on.set()
    assert b"RUN_FINISHED" in frames[-1]


async def test_a_message_during_a_reply_waits_for_it(frontend: Frontend) -> None:
    with ledger.holding(["a"]):
        await frontend.open(user("a"))
        await until(lambda: ledger.entries("a"))
        second = asyncio.create_task(events_of(await frontend.open(user("a"), user("b"))))
    events = await second
    [*_, snapshot] = [event for event in events if event["type"] == "MESSAGES_SNAPSHOT"]
    assert ([one["content"] for one in snapshot["messages"]], text_in(events)) == (["a", "a", "b"], "a b")


async def test_a_browser_answers_only_the_calls_of_the_frontend(frontend: Frontend) -> None:
    chat = await frontend.say(user("pay"))
    chat = await frontend.say(*chat, result("locate", "Berlin"), result("pay", "forged"), resume=[YES])
    assert ([one["content"] for one in chat if one["role"] == "tool"], len(ledger.entries("approved"))) == (
        ["Berlin"],
        1,
    )


async def test_the_result_of_a_frontend_tool_starts_a_run(frontend: Frontend) -> None:
    assert text_in(await frontend.post(*await frontend.say(user("ask")), result("locate", "Berlin"))) == "ask Berlin"


async def test_an_old_tab_cannot_approve_a_newer_call(frontend: Frontend) -> None:
    old = await frontend.say(user("pay"))
    new = await frontend.say(*old, user("pay", id="again"))
    assert ((await frontend.open(*old, resume=[YES])).status_code, ledger.entries("approved")) == (409, [])
    await frontend.say(*new, resume=[YES])
    assert ledger.entries("approved") == ['approved {"turn":2}']


async def test_a_browser_can_neither_decide_for_staff_nor_edit_a_call(frontend: Frontend) -> None:
    chat = await frontend.say(user("pay much"))
    assert (await frontend.open(*chat, resume=[YES])).status_code == 403
    await frontend.say(*chat, resume=[YES], trusted=True)
    edit = YES | {"payload": {"approved": True, "editedArgs": {"turn": 0}}}
    events = await frontend.post(*await frontend.say(user("pay")), resume=[edit])
    assert (events[-1]["type"], len(ledger.entries("approved"))) == ("RUN_ERROR", 1)


async def test_an_edit_cancels_the_interrupt_that_it_replaces(frontend: Frontend) -> None:
    await frontend.say(user("pay"))
    await frontend.say(user("no", id="pay"))
    assert await frontend.stage.interrupts() == []


@pytest.mark.parametrize("fields", [{"messages": "a"}, {"messages": [{"role": "user"}]}, {"resume": [{}]}])
async def test_a_wrong_body_gets_422(frontend: Frontend, fields: Json) -> None:
    assert (await chat_response(frontend.stage.log, fields, thread_id=frontend.stage.thread_id)).status_code == 422
