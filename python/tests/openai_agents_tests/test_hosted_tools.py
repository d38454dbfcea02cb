"""A hosted tool has had its effect when its item is complete. A Stop must not make the model forget that."""

import json
import uuid
from collections.abc import AsyncIterator
from typing import Any

import assistant
import pytest
from agents import GuardrailFunctionOutput, InputGuardrail, OutputGuardrail
from assistant import requests, sse

import ledger
import runlog
from runlog.openai_agents import invoke
from stage import Stage, until


@pytest.fixture(autouse=True)
def _helpdesk(monkeypatch: pytest.MonkeyPatch) -> None:
    """For "Help", the model creates a ticket, begins a second one, and is in the middle of a text."""
    usual = assistant.responses

    async def responses(last: dict[str, Any]) -> AsyncIterator[bytes]:
        if last.get("content") == "Help" and not ledger.entries("ticket"):
            id = uuid.uuid4().hex
            call = {"type": "mcp_call", "id": f"mcp_{id}", "server_label": "desk", "name": "create", "arguments": "{}"}
            content = [{"type": "output_text", "text": "One moment. ", "annotations": []}]
            for item in (
                {"type": "reasoning", "id": f"rs_1{id}", "summary": []},
                {"type": "message", "id": f"msg_{id}", "role": "assistant", "status": "completed", "content": content},
                {"type": "reasoning", "id": f"rs_2{id}", "summary": []},
                call | {"output": "ticket 7"},
                {"type": "reasoning", "id": f"rs_3{id}", "summary": []},
            ):
                if item["type"] == "message":
                    yield sse({"type": "response.output_text.delta", "output_index": 1, "delta": "One moment. "})
                yield sse({"type": "response.output_item.done", "output_index": 0, "item": item})
            yield sse({"type": "response.output_item.added", "output_index": 5, "item": call | {"id": "mcp_open"}})
            yield sse({"type": "response.output_text.delta", "output_index": 6, "delta": "I have"})
            await ledger.reach("ticket")
        async for event in usual(last):
            yield event

    monkeypatch.setattr(assistant, "responses", responses)


async def agent(run: runlog.Run) -> None:
    await invoke(run, assistant.assistant())


async def stopped_reply_in_next_prompt(stage: Stage) -> list[Any]:
    await stage.turn(agent, "Go on")
    items = requests()[-1]["input"][1:-1]
    return [item["content"][0]["text"] if "content" in item else item.get("output", item["type"]) for item in items]


async def test_a_stop_keeps_a_finished_call(stage: Stage) -> None:
    await stage.stop_at(agent, await stage.ask("Help"), "ticket")
    assert await stage.contents("assistant") == ["One moment. I have"]
    kept = ["reasoning", "One moment. ", "reasoning", "ticket 7", "I have"]
    assert await stopped_reply_in_next_prompt(stage) == kept


async def test_no_text_is_kept_that_an_output_guardrail_has_not_passed(stage: Stage) -> None:
    desk = assistant.assistant(output_guardrails=[OutputGuardrail(lambda *_: GuardrailFunctionOutput(None, False))])
    await stage.stop_at(lambda run: invoke(run, desk), run_id := await stage.ask("Help"), "ticket")
    assert await stopped_reply_in_next_prompt(stage) == ["reasoning", "ticket 7"]
    events = json.dumps(await stage.events(run_id))
    assert "One moment" not in events
    assert "ticket 7" not in events


async def test_nothing_is_kept_before_the_input_has_passed(stage: Stage) -> None:
    desk = assistant.assistant(input_guardrails=[InputGuardrail(lambda *_: until(lambda: False), name="hangs")])
    await stage.stop_at(lambda run: invoke(run, desk), await stage.ask("Help"), "ticket")
    assert await stopped_reply_in_next_prompt(stage) == []


async def test_a_takeover_withdraws_the_call(stage: Stage) -> None:
    with ledger.holding(["ticket"]):
        await stage.release_at(agent, run_id := await stage.ask("Help"), "ticket")
    await stage.take(agent, run_id)
    assert "ticket 7" not in await stopped_reply_in_next_prompt(stage)
