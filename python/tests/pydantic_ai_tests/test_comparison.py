"""Plays chats with Pydantic AI alone and with runlog. The provider must get the same prompts."""

import asyncio
import json
from typing import Any

import pytest
from desk import WARNING, Deps, Desk
from pydantic_ai import DeferredToolResults, ModelMessage, ModelResponse, RunContext, capture_run_messages
from pydantic_ai.capabilities import ProcessHistory

import ledger
from readers import places_with_secret
from stage import Stage, until, user_input

# YES and NO decide all open calls, and RESULT gives them a result. EDIT replaces the last turn. "@point" is a Stop.
CHATS = {
    "text": ["say", "think", "say"],
    "metadata and a private tool": ["use quote hidden", "say"],
    "aliases and an excluded field": ["use seat", "say"],
    "a picture": ["use picture", "say"],
    "a function in a thread": ["use book", "say"],
    "events": ["then plan tick progress", "say"],
    "ModelRetry": ["use again", "say"],
    "an unknown tool": ["use nothing", "say"],
    "MCP": ["use stock", "say"],
    "an inner agent": ["use ask", "say"],
    "deps": ["then add cart", "use cart"],
    "approve": ["use quote refund pay", "YES", "say"],
    "approve twice": ["then pay refund", "YES", "YES", "say"],
    "deny": ["use refund", "NO", "say"],
    "defer": ["use book export", "RESULT", "say"],
    "edit": ["use quote", "use book", "EDIT say", "say"],
    "edit the first message": ["use quote", "EDIT use seat", "say"],
    "stop a reply": ["say", "say@reply", "say"],
    "stop a tool": ["then quote slow@slow", "say"],
    "a failed request": ["say", "fail", "say"],
    "a failed tool": ["then quote crash", "say"],
}


async def drop(_: RunContext[Any], events: Any) -> None:
    async for _ in events:
        pass


async def play_alone(desk: Desk, turns: list[str]) -> None:
    histories: list[list[ModelMessage]] = [[]]
    for turn in turns:
        text, _, point = turn.removeprefix("EDIT ").partition("@")
        history, decided = histories[-2 if turn.startswith("EDIT") else -1], None
        if text.isupper():
            reply = next(one for one in reversed(history) if isinstance(one, ModelResponse))
            ids = [call.tool_call_id for call in reply.tool_calls if call.tool_name in ("pay", "refund", "export")]
            decided = DeferredToolResults(approvals=dict.fromkeys(ids, text == "YES"))
            decided = DeferredToolResults(calls=dict.fromkeys(ids, "ready")) if text == "RESULT" else decided
        options = {"message_history": history, "deferred_tool_results": decided, "event_stream_handler": drop}
        with capture_run_messages() as messages, ledger.holding([point]):
            before = len(ledger.entries(point))
            task = asyncio.create_task(desk.agent.run(None if decided else text, deps=Deps(), **options))
            if point:
                await until(lambda point=point, before=before: len(ledger.entries(point)) > before)
                task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        histories.append(messages)


async def play_on_runlog(desk: Desk, turns: list[str], stage: Stage) -> None:
    run_ids: list[str] = []
    for turn in turns:
        text, _, point = turn.removeprefix("EDIT ").partition("@")
        input, options = user_input(text), {}
        if turn.startswith("EDIT"):
            options = {"parent_run_id": run_ids[-2]} if len(run_ids) > 1 else {"new_branch": True}
        if text in ("YES", "NO"):
            decision = {"status": "resolved", "payload": {"approved": text == "YES"}}
            input = await stage.as_shown(
                {"resume": [{"interruptId": one["id"], **decision} for one in await stage.interrupts()]}
            )
        if text == "RESULT":
            call = (await stage.messages("assistant"))[-1]["toolCalls"][-1]
            input = {"messages": [{"id": "late", "role": "tool", "toolCallId": call["id"], "content": "ready"}]}
        run_ids.append(await stage.ask(input, **options))
        if point:
            await stage.stop_at(desk, run_ids[-1], point, shown=f"Reply {len(desk.provider.prompts) + 1}")
        else:
            outcome = await stage.log.record(desk, run_id=run_ids[-1], wait=60)
            assert (outcome.status == "failed") == (text == "fail" or "crash" in text), outcome.error


async def compare(stage: Stage, turns: list[str], capabilities: Any = list, **options: Any) -> None:
    effects: list[list[str]] = [[], []]
    alone = Desk(capabilities(), is_durable=False, effect=effects[0].append, **options)
    durable = Desk(capabilities(), effect=effects[1].append, **options)
    await play_alone(alone, turns)
    await play_on_runlog(durable, turns, stage)
    # Only runlog warns of a call that was cut off. test_takeovers.py checks when it does.
    prompts = json.loads(json.dumps(durable.provider.prompts).replace(f" {WARNING}", ""))
    assert (prompts, sorted(effects[1])) == (alone.provider.prompts, sorted(effects[0]))
    assert await places_with_secret(stage) == []


@pytest.mark.short
@pytest.mark.parametrize("name", CHATS)
async def test_the_prompts_are_the_same(stage: Stage, name: str) -> None:
    await compare(stage, CHATS[name])


@pytest.mark.parametrize("name", [*CHATS, "several"])
async def test_a_provider_that_reuses_ids(stage: Stage, name: str) -> None:
    await compare(stage, CHATS.get(name, ["then book quote pay", "YES", "use pay", "NO", "use seat"]), reuses_ids=True)


async def test_a_processor_that_shortens_the_history(stage: Stage) -> None:
    await compare(
        stage, ["say 1", "say 2", "say 3", "say 4"], lambda: [ProcessHistory(lambda all: all[:1] + all[1:][-2:])]
    )
