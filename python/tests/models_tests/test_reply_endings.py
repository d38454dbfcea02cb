"""However a provider ends a reply, readers and the next prompt keep its text."""

from typing import Any

import pytest
from libraries import Model, Providers

import runlog
from callers_scope import CallersTransport
from endings import ENDINGS, TEXT, Script, endings_of, first_turn
from runlog.models import history_for
from stage import Stage


async def send(model: Model, api: str, stream: bool, history: dict[str, Any]) -> Any:
    if api == "gemini":
        models = model.gemini.aio.models
        return await (models.generate_content_stream if stream else models.generate_content)(model="m", **history)
    if api == "anthropic":
        return await model.anthropic.messages.create(model="m", max_tokens=9, stream=stream, **history)
    resource = model.openai.chat.completions if api == "openai" else model.openai.responses
    return await resource.create(model="m", stream=stream, **history)


@pytest.mark.parametrize("stream", [True, False])
@pytest.mark.parametrize(("api", "ending"), endings_of(*ENDINGS))
async def test_the_text_stays(
    stage: Stage, providers: Providers, mock_url: str, api: str, ending: str | None, stream: bool
) -> None:
    script = Script(mock_url, ending=ending)
    model = providers.behind(lambda _: CallersTransport(), script.url)

    async def agent(run: runlog.Run) -> None:
        reply = await send(model, api, stream, await history_for(run, api))
        if stream:
            assert [chunk async for chunk in reply]

    assert await first_turn(stage, script, agent) == ([TEXT], True)
