"""Plays chats with ADK alone and with runlog. The provider must get the same prompts."""

import difflib
import json
from typing import Any

import apps
import pytest
from desk import Desk
from google.adk import Runner
from google.adk.agents.run_config import RunConfig, StreamingMode
from google.adk.sessions import InMemorySessionService
from google.genai.types import Content, FunctionResponse, Part

from readers import places_with_secret
from stage import Stage, user_input

# YES and NO decide all open calls, and RESULT gives the last call a result. EDIT replaces the last turn.
CHATS = {
    "text": ["say", "think", "say"],
    "kinds of results": ["use quote seat picture book", "say", "say"],
    "state": ["then add hide cart", "use add", "use cart"],
    "an unknown tool": ["use nothing", "say", "say"],
    "an AgentTool": ["use expert", "say", "say"],
    "a handoff": ["use @clerk", "use stamp", "say"],
    "a sub-agent for a single turn": ["use helper", "say", "say"],
    "approve": ["use quote refund pay", "YES", "say"],
    "approve twice": ["then pay refund", "YES", "YES", "say"],
    "approve after a handoff": ["use @clerk", "use sign", "YES", "say"],
    "deny": ["use refund pay", "NO", "say"],
    "ignore a request": ["use pay", "say", "say"],
    "a late result": ["use export", "RESULT", "say"],
    "edit": ["use add", "use add", "EDIT use cart", "say"],
    "edit the first message": ["use add", "EDIT use cart", "say"],
    "a failed request": ["say", "fail", "say"],
}
APPS = {
    apps.sequence: ["then book add stamp cart", "say", "use cart"],
    apps.workflow: ["then book add", "say", "use add"],
    apps.paying_workflow: ["use pay", "YES", "say"],
    apps.task: ["use helper", "use book", "say"],
    apps.own_class: ["use book", "use add", "say"],
    apps.compaction: ["use add", "say", "use cart"],
    apps.resumable: ["use @clerk", "use sign stamp", "YES", "say"],
    apps.shortcut: ["say book", "say", "say book"],
    apps.forgiving: ["then crash cart", "say", "say"],
}
PAYLOAD = {"euros": 5}


async def play_alone(desk: Desk, turns: list[str], config: RunConfig) -> None:
    runner = Runner(app=desk.app, session_service=(sessions := InMemorySessionService()))
    histories: list[list[Any]] = [[]]
    for turn in turns:
        history, text = histories[-2 if turn.startswith("EDIT") else -1], turn.removeprefix("EDIT ")
        session = await sessions.create_session(app_name="shop", user_id="u")
        for event in history:
            await sessions.append_event(session, event.model_copy(deep=True))
        parts = [Part(text=text)]
        if text.isupper():
            calls = next(event for event in reversed(history) if event.long_running_tool_ids).get_function_calls()
            response = {"result": "ready"} if text == "RESULT" else {"confirmed": text == "YES", "payload": PAYLOAD}
            parts = [Part(function_response=FunctionResponse(id=c.id, name=c.name, response=response)) for c in calls]
        message = Content(role="user", parts=parts)
        try:
            async for _ in runner.run_async(user_id="u", session_id=session.id, new_message=message, run_config=config):
                pass
        except Exception:
            if text != "fail":
                raise
        histories.append((await sessions.get_session(app_name="shop", user_id="u", session_id=session.id)).events)


async def play_on_runlog(desk: Desk, turns: list[str], config: RunConfig, stage: Stage) -> None:
    run_ids: list[str] = []
    for turn in turns:
        text = turn.removeprefix("EDIT ")
        input, options = user_input(text), {}
        if turn.startswith("EDIT"):
            options = {"parent_run_id": run_ids[-2]} if len(run_ids) > 1 else {"new_branch": True}
        if text in ("YES", "NO"):
            decision = {"status": "resolved", "payload": {"approved": text == "YES", "payload": PAYLOAD}}
            resume = [{"interruptId": one["id"], **decision} for one in await stage.interrupts()]
            input = await stage.as_shown({"resume": resume})
        if text == "RESULT":
            call = (await stage.messages("assistant"))[-1]["toolCalls"][-1]
            input = {"messages": [{"id": "late", "role": "tool", "toolCallId": call["id"], "content": "ready"}]}
        run_ids.append(await stage.ask(input, **options))
        outcome = await stage.log.record(lambda run: desk(run, run_config=config), run_id=run_ids[-1], wait=60)
        if outcome.error and text != "fail":
            raise outcome.error


async def compare(
    stage: Stage, turns: list[str], build: Any = apps.plain, mode: StreamingMode = StreamingMode.SSE, **options: Any
) -> None:
    effects: list[list[str]] = [[], []]
    alone, durable = (Desk(effect=noted.append, **options) for noted in effects)
    build(alone)
    build(durable)
    await play_alone(alone, turns, RunConfig(streaming_mode=mode))
    await play_on_runlog(durable, turns, RunConfig(streaming_mode=mode), stage)
    assert len(alone.provider.prompts) >= 3
    prompts = [json.dumps(desk.provider.prompts, indent=0, sort_keys=True).splitlines() for desk in (alone, durable)]
    assert prompts[0] == prompts[1], "\n".join(difflib.unified_diff(*prompts))
    assert sorted(effects[1]) == sorted(effects[0])
    assert await places_with_secret(stage) == []


@pytest.mark.parametrize("name", CHATS)
async def test_the_prompts_are_the_same(stage: Stage, name: str) -> None:
    await compare(stage, CHATS[name])


@pytest.mark.parametrize("build", APPS)
async def test_other_kinds_of_apps(stage: Stage, build: Any) -> None:
    await compare(stage, APPS[build], build)


async def test_without_a_stream(stage: Stage) -> None:
    await compare(stage, ["think", "use seat pay", "YES", "say"], mode=StreamingMode.NONE)


async def test_a_provider_that_reuses_ids(stage: Stage) -> None:
    await compare(stage, ["then book quote pay", "YES", "use pay", "NO", "use seat", "say"], reuses_ids=True)


async def test_readers_get_each_reply_and_result_once(stage: Stage) -> None:
    desk = Desk()
    for text in ("think", "use quote seat", "use expert", "use @clerk"):
        await stage.turn(desk, text)
    assert await stage.contents() == [
        *("think", "Hm.", "Reply 1."),
        *("use quote seat", "Reply 2", '{"euros":25.98,"discount":null}'),
        *('{"seatName":"7A","note":null}', "Reply 3."),
        *("use expert", "Reply 4", "Reply 6\n.", "Reply 7."),
        *("use @clerk", "Reply 8", "null", "Reply 9."),
    ]
    tokens = stage.cluster.get("/v1/stats", threadId=stage.thread_id)["tokens"]
    assert (tokens["inputTokens"], tokens["complete"]) == (90, True)
