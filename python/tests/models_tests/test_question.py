"""The history takes the place of the text of `question_for`."""

import asyncio
import json
import re

import anthropic
import pytest
from libraries import Providers

import runlog
from runlog import _warnings
from runlog.models import durable_tool, question_for
from stage import Stage

PICTURE = {"type": "image", "source": {"type": "data", "value": "PNG1", "mimeType": "image/png"}}
INPUT = {
    "messages": [
        {"id": "s", "role": "system", "content": "System-2"},
        {"id": "q", "role": "user", "content": [PICTURE]},
    ]
}


async def test_instructions_and_attachments(stage: Stage, providers: Providers) -> None:
    model, mark = providers.model(), {"cache_control": {"type": "ephemeral"}}

    async def agent(run: runlog.Run) -> None:
        text = await question_for(run)
        messages = [{"role": "user", "content": [{"type": "text", "text": text, **mark}]}]
        await model.anthropic.messages.create(model="m", max_tokens=9, system="System-1", messages=messages)
        await model.say(text, "System-1")
        await asyncio.to_thread(model.blocking_openai.responses.create, model="m", instructions="System-1", input=text)
        await model.gemini.aio.models.generate_content(
            model="m", contents=text, config={"system_instruction": "System-1"}
        )
        thread = {"thread": {"type": "continue", "previous_message_id": "msg_1"}}
        await model.anthropic.messages.create(
            model="m", max_tokens=9, system="System-1", messages=[], extra_body=thread
        )

    await stage.turn(agent, INPUT)
    bodies = [one["body"] for one in model.requests()]
    found = [sorted(re.findall(r"System-\d|PNG1|so far", json.dumps(body))) for body in bodies]
    assert found == [["PNG1", "System-1", "System-2"]] * 4 + [["System-1", "System-2"]]
    assert bodies[0]["messages"][-1]["content"][-1].items() >= mark.items()


async def test_requests_that_get_no_history(
    stage: Stage, providers: Providers, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_warnings, "_warned", set())
    model = providers.model()

    async def agent(run: runlog.Run) -> None:
        text = await question_for(run)
        await model.say(f"Title for: {text}")
        await durable_tool(model.say)(text)
        request = {"model": "m", "max_tokens": 9, "messages": [{"role": "user", "content": text}]}
        with pytest.raises(anthropic.BadRequestError, match="signed for AWS"):
            await model.anthropic.messages.create(**request, extra_headers={"authorization": "AWS4-HMAC-SHA256"})
        with pytest.raises(runlog.StepFailed, match="outside steps"):
            await run.step("ask", lambda _: question_for(run))

    await stage.turn(agent, INPUT)
    assert [len(one["body"]["messages"]) for one in model.requests()] == [2, 2]
    assert "gets no history" in caplog.text
