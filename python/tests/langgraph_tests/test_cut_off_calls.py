"""What the model gets for the calls of a turn that has ended early."""

import json
from typing import Any

import pytest
from graphs import TOOLS, Model, chat, runs, sequence, tool_node
from langchain_core.messages import BaseMessage, ToolMessage
from langchain_core.tools import tool

import ledger
import runlog
from old_chat import load_old_chat
from runlog.langgraph import invoke
from stage import CANCELLED, INTERRUPTED, NOT_ANSWERED, WARNING, Stage

BLOCKS = [
    {"type": "text", "text": "The scan"},
    {"type": "text", "text": "Page 1"},
    {"type": "file", "base64": "JVBERi0x", "mime_type": "application/pdf", "filename": "scan.pdf"},
    {"type": "image_url", "image_url": {"url": "data:image/png;base64,iVBORw0K", "detail": "low"}},
]


class Listener(Model):
    def _script(self, messages: list[BaseMessage]) -> Any:
        ledger.note(f"heard {json.dumps([message.content for message in messages if message.type == 'tool'])}")
        return super()._script(messages)


def heard() -> list[Any]:
    return json.loads(ledger.entries("heard")[-1].removeprefix("heard "))


@tool
async def scan() -> list[Any]:
    """Scans a letter."""
    return BLOCKS


def desk() -> Any:
    return chat(Listener(), tool_node([*TOOLS, scan]))


async def agent(run: runlog.Run) -> Any:
    return await invoke(run, desk())


@pytest.mark.parametrize("is_subgraph", [pytest.param(False, marks=pytest.mark.short), True])
async def test_a_stop(stage: Stage, *, is_subgraph: bool) -> None:
    chatting = runs(sequence(desk()) if is_subgraph else desk())
    await stage.stop_at(chatting, await stage.ask("!scan !pay"), "pay", shown="The scan")
    for text in ("Is it paid?", "Really?"):
        state = (await stage.turn(chatting, text)).result
        assert heard() == [BLOCKS, CANCELLED + WARNING]
        assert [message.content for message in state["messages"] if message.type == "tool"] == [
            BLOCKS,
            CANCELLED + WARNING,
        ]
    assert (await stage.contents("tool"))[1:] == [CANCELLED]


async def test_the_files_of_run_tool_stay_files(stage: Stage) -> None:
    async def call_tools(state: Any) -> Any:
        [call] = state["messages"][-1].tool_calls
        result = await runlog.current_run().tool(call["id"], lambda _: BLOCKS)
        await ledger.reach("scanned")
        return {"messages": [ToolMessage(result, tool_call_id=call["id"])]}

    await stage.stop_at(chatting := runs(chat(Listener(), call_tools)), await stage.ask("!scan"), "scanned")
    await stage.turn(chatting, "What is on it?")
    assert heard() == [BLOCKS]


async def test_the_files_in_the_result_of_another_agent_stay_files(stage: Stage) -> None:
    image = {"type": "image", "source": {"type": "data", "value": "iVBORw0K", "mimeType": "image/png"}}
    events = [
        {"type": "TOOL_CALL_START", "toolCallId": "c1", "toolCallName": "scan", "parentMessageId": "m1"},
        {"type": "TOOL_CALL_END", "toolCallId": "c1"},
        {"type": "TOOL_CALL_RESULT", "messageId": "r1", "toolCallId": "c1", "content": [image]},
    ]
    await stage.turn(lambda run: run.step("scan", lambda step: [step.emit(event) for event in events]))
    await stage.turn(agent, "What is on it?")
    assert heard() == [[{"type": "image", "base64": "iVBORw0K", "mime_type": "image/png"}]]


async def test_a_chat_of_level_17_goes_on(own_stage: Stage) -> None:
    await load_old_chat(own_stage, "17-turn-after-a-stop")
    await own_stage.stop_at(agent, await own_stage.ask("!scan !pay"), "pay", shown="The scan")
    await own_stage.turn(agent, "!weather")
    assert heard() == [CANCELLED, BLOCKS, CANCELLED + WARNING, "sunny"]


async def test_a_tool_that_must_not_repeat(stage: Stage) -> None:
    with ledger.holding(["pay"]):
        await stage.release_at(agent, run_id := await stage.ask("!pay"), "pay")
    await stage.take(agent, run_id)
    assert (heard(), await stage.contents("tool")) == ([INTERRUPTED + WARNING], [INTERRUPTED])
    assert [result["metadata"] for result in await stage.events(run_id, "TOOL_CALL_RESULT")] == [{"interrupted": True}]


async def test_a_call_that_a_failure_has_left_open(stage: Stage) -> None:
    def pays(_: object) -> None:
        raise ConnectionError

    chatting = runs(chat(Listener(), pays))
    await stage.turn(chatting, "!pay", "failed")
    await stage.turn(chatting, "Is it paid?")
    assert (heard(), await stage.contents("tool")) == ([NOT_ANSWERED + WARNING], [NOT_ANSWERED])


async def test_a_call_without_an_approval_gets_no_warning(stage: Stage) -> None:
    await stage.turn(agent, "!refund", "waiting")
    await stage.turn(agent, "Forget it.")
    assert heard() == [NOT_ANSWERED]
