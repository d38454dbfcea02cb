"""Chats whose transcript has more than the agent's own history, or less."""

from datetime import date
from typing import Any

import pytest
from desk import Desk
from pydantic_ai import ModelMessage
from pydantic_ai.capabilities import ProcessHistory

import ledger
import runlog
from readers import SECRET
from stage import Stage, resume_input


def last_prompt(desk: Desk) -> list[Any]:
    return [message.get("content") for message in desk.provider.prompts[-1]]


async def other_agent(run: runlog.Run) -> None:
    """Writes a turn as the recipe for the HTTP client did."""

    def reply(step: runlog.Step) -> None:
        step.text("I pay.")
        step.tool_call(f"pay {run.run_id}", "pay", {})

    await run.step("model", reply)
    run.interrupt(f"pay {run.run_id}", tool_call_id=f"pay {run.run_id}", expects="approval")


@pytest.mark.short
@pytest.mark.parametrize("has_own_turn", [False, True])
async def test_a_chat_of_another_agent_continues_with_its_approval(stage: Stage, has_own_turn: bool) -> None:
    desk = Desk()
    if has_own_turn:
        await stage.turn(desk, "say")
    await stage.turn(other_agent, "say pay", "waiting")
    await stage.turn(desk, resume_input(*await stage.interrupts(), {"approved": True}))
    assert ledger.entries("pay") == ["pay"]
    assert last_prompt(desk) == ["Be brief.", *["say", "Reply 1."] * has_own_turn, "say pay", "I pay.", "paid"]


async def test_a_message_whose_run_had_no_host_is_kept(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "say 1")
    await stage.log.cancel(run_id := await stage.ask("say 2"))
    await stage.status(run_id)
    await stage.turn(desk, "say 3")
    assert last_prompt(desk) == ["Be brief.", "say 1", "Reply 1.", "say 2", "say 3"]


async def test_a_deleted_turn_never_reaches_the_model(stage: Stage) -> None:
    desk = Desk()
    runs = [(await stage.turn(desk, text)).run_id for text in ("say 1", f"say {SECRET}", "say 3")]
    stage.cluster.http.delete(f"/v1/runs/{runs[1]}").raise_for_status()
    assert (await stage.turn(desk, "say 4", "failed")).error.code == "run_deleted"
    await stage.turn(lambda run: desk(run, partial_history=True), "say 5")
    await stage.turn(desk, "say 6")
    assert last_prompt(desk)[1:] == ["say 1", "Reply 1.", "say 3", "Reply 3.", "say 4", "say 5", "Reply 4.", "say 6"]


async def test_a_summary_shortens_the_history(stage: Stage) -> None:
    desk, summarize = Desk(), runlog.Summarize(above_chars=1000, write=lambda *_: "They have talked.")
    async with stage.serving(desk, summarize=summarize):
        for text in ("say " + "long " * 300, "use hidden", "say"):
            assert await stage.status(await stage.ask(text)) == "completed"
    prompt = last_prompt(desk)
    assert ("They have talked." in prompt[1], prompt[3:]) == (
        True,
        ["use hidden", "Reply 2", SECRET, "Reply 3.", "say"],
    )


async def test_half_of_an_emoji_does_not_break_the_chat(stage: Stage) -> None:
    await stage.turn(desk := Desk(), "say \ud83d")
    await stage.turn(desk, "say")
    assert [one["content"] for one in desk.provider.prompts[-1] if one["role"] == "user"] == ["say \ufffd", "say"]


async def test_what_a_hook_changes_in_old_messages_reaches_later_turns(stage: Stage) -> None:
    seen: list[Any] = []

    def mark(messages: list[ModelMessage]) -> list[ModelMessage]:
        messages[0].metadata = {"days": {}}
        return messages

    def change_in_place(messages: list[Any]) -> list[ModelMessage]:
        messages[0].parts[-1].content = "say less"
        messages[0].metadata["days"]["first"] = date(2027, 1, 8)
        return messages

    def watch(messages: list[ModelMessage]) -> list[ModelMessage]:
        seen.append(messages[0].metadata)
        return messages

    for hook, text in ((mark, "say 1"), (change_in_place, "use quote"), (watch, "say 3")):
        await stage.turn(desk := Desk([ProcessHistory(hook)]), text)
    assert last_prompt(desk)[1] == "say less"
    assert seen == [{"days": {"first": "2027-01-08"}}]
