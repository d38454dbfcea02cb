"""After a provider has rejected an attachment, the thread goes on, and keeps its good ones."""

import base64
from typing import Any

import httpx
import openai
import pytest

from attachments import CASES, Thread, url_of
from runlog.models import DurableTransport, history_for
from stage import Stage, question


def chat_of(thread: Thread) -> Any:
    http = httpx.AsyncClient(transport=DurableTransport(thread.transport))
    return openai.AsyncOpenAI(api_key="none", base_url="http://127.0.0.1/v1", http_client=http).chat.completions


@pytest.mark.parametrize("case", CASES)
async def test_threads(stage: Stage, case: str) -> None:
    chat = chat_of(thread := Thread(stage))

    async def agent(run: Any) -> None:
        try:
            await chat.create(model="m", **await history_for(run, "openai"))
        except openai.BadRequestError:
            if "fallback" not in thread.turn:
                raise
            image = {"type": "image_url", "image_url": {"url": url_of(thread.turn["fallback"])}}
            await chat.create(model="m", messages=[{"role": "user", "content": [image]}])

    await thread.play(case, agent)


@pytest.mark.parametrize("format", ["openai", "anthropic"])
async def test_a_text_file(stage: Stage, format: Any, caplog: pytest.LogCaptureFixture) -> None:
    chat = chat_of(thread := Thread(stage))

    async def agent(run: Any) -> None:
        await chat.create(model="m", **await history_for(run, format))

    for text in ("GOOD", "\ufeffBAAD ü???\n", "GOOD too", "Thanks"):
        source = {"type": "data", "mimeType": "text/csv", "value": base64.urlsafe_b64encode(text.encode()).decode()}
        await stage.turn(
            agent, question([{"type": "document", "source": source}]), "failed" if "BAAD" in text else "completed"
        )
    assert thread.prompts == ["GOOD", "GOOD BAAD", "GOOD note GOOD", "GOOD note GOOD"]
    assert caplog.text.count("leaves out") == 1
