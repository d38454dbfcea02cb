"""Channels that keep their messages outside the checkpoint behave like `add_messages`."""

from typing import Any

import pytest
import test_random_chats as random_chats
import test_reopened_interrupts as reopened
from channel_kinds import use_channel
from comparison import compare
from features import CASES
from graphs import chat, runs, sequence
from payments import EDIT, YES, with_middleware

import ledger
import runlog
from runlog.langgraph import checkpointer, invoke
from stage import Stage, resume_input, user_input


@pytest.fixture(autouse=True, params=["delta", "transcript"])
def _channel(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    use_channel(request.param, monkeypatch)


@pytest.mark.parametrize("name", ["map_reduce", "guardrail remove", "guardrail overwrite", "review in a subgraph"])
async def test_feature(stage: Stage, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    await compare(stage, CASES[name], monkeypatch)


async def test_a_random_chat(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    await random_chats.test_the_model_gets_the_same_requests(stage, random_chats.with_tools, 0, monkeypatch)


async def test_an_edit_after_the_payment_does_not_pay_again(stage: Stage) -> None:
    await reopened.test_an_edit_after_the_payment_does_not_pay_again(reopened.Chat(stage, beside=False))


async def test_the_model_learns_of_later_calls_after_a_no(stage: Stage) -> None:
    await reopened.test_the_model_learns_of_later_calls_after_a_no(reopened.Chat(stage, beside=False), False)


@pytest.mark.parametrize("_channel", ["delta"], indirect=True)
async def test_an_approval_whose_checkpoint_lacks_the_messages(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    """Older packages have stored such checkpoints."""
    user = reopened.Chat(stage, beside=False)
    with monkeypatch.context() as older:
        older.setattr("runlog.langgraph._private_api.with_whole_values", dict)
        await user.begin(runs(with_middleware(no_repeat=["pay"])))
    await user.fail(user.answers(YES), "model 2")
    await user.send(user.answers(EDIT))
    assert ledger.entries("amount") == ["amount 900"]


async def test_a_message_beside_an_approval_comes_before_the_reply(stage: Stage) -> None:
    await stage.turn(agent := runs(with_middleware()), "!pay", "waiting")
    outcome = await stage.turn(agent, resume_input(*await stage.interrupts(), YES) | user_input("Thanks"))
    assert [message.type for message in outcome.result["messages"]] == ["human", "ai", "tool", "human", "ai"]


async def test_steering(stage: Stage) -> None:
    run_id = await stage.ask("Hello")
    await stage.ask("Be brief", on_busy="enqueue")
    outcome = await stage.take(lambda run: invoke(run, chat(), steer=True), run_id)
    assert [message.text for message in outcome.result["messages"][:-1]] == ["Hello", "Be brief"]


async def test_a_subgraph_with_memory_closes_an_ignored_call(stage: Stage) -> None:
    agent = runs(sequence(with_middleware().copy({"checkpointer": True})))
    await stage.turn(agent, "!pay", "waiting")
    await stage.turn(agent, "Forget it")
    assert await stage.contents("tool") == ['{"status":"interrupted","reason":"not_answered"}']


async def test_a_host_that_passes_the_whole_conversation(stage: Stage) -> None:
    for text in ("One", "Two"):
        outcome = await stage.turn(lambda run: invoke(run, chat(), {"messages": run.messages}), text)
    assert [message.text for message in outcome.result["messages"]] == await stage.contents()


async def test_update_state(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> Any:
        graph = chat().builder.compile(checkpointer=await checkpointer(run))
        await graph.aupdate_state({"configurable": {"thread_id": run.thread_id}}, {"messages": ["Note"]}, "tools")
        return await invoke(run, chat())

    await stage.turn(agent, "One")
    messages = (await stage.turn(agent, "Two")).result["messages"]
    assert [one.text for one in messages if one.type == "human"] == ["Note", "One", "Note", "Two"]
