"""The objects of AG-UI's own SDK are no JSON, and their plain dumps have other names. The errors say what to do."""

from typing import Any

import pytest

import runlog
from stage import Stage

core = pytest.importorskip("ag_ui.core")

EVENT = core.TextMessageStartEvent(message_id="m1", role="assistant")


@pytest.mark.parametrize("event", [EVENT, EVENT.model_dump()], ids=["object", "dump"])
async def test_append_and_emit(stage: Stage, event: Any) -> None:
    with pytest.raises((TypeError, runlog.RunlogError), match="by_alias=True"):
        await stage.log.append(await stage.ask(thread_id=f"{stage.thread_id}:2"), [event])
    outcome = await stage.turn(lambda run: run.step("say", lambda step: step.emit(event)), status="failed")
    assert "by_alias=True" in str(outcome.error)


async def test_ask(stage: Stage) -> None:
    messages = [core.UserMessage(id="m1", content="Hello")]
    for input in ({"messages": messages}, core.RunAgentInput(thread_id="t", run_id="r", messages=messages)):
        with pytest.raises(TypeError, match="by_alias=True"):
            await stage.log.ask(input)


async def test_the_advice_works_and_other_errors_lack_it(stage: Stage) -> None:
    run_id = (await stage.turn(lambda run: run.step("say", lambda step: step.emit(*dumps())))).run_id
    assert [event["messageId"] for event in await stage.events(run_id, "TEXT_")] == ["m1", "m1"]
    with pytest.raises(runlog.RunlogError, match="invalid_event") as raised:
        await stage.log.append(await stage.ask(), [{"type": "TEXT_MESSAGE_START"}])
    assert "by_alias" not in str(raised.value)


def dumps() -> list[dict[str, Any]]:
    return [one.model_dump(mode="json", by_alias=True) for one in (EVENT, core.TextMessageEndEvent(message_id="m1"))]
