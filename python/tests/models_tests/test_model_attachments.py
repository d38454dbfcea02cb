"""After a provider has rejected an attachment, the thread goes on, and keeps its good ones."""

from typing import Any

import httpx
import openai
import pytest

from attachments import CASES, Thread, url_of
from runlog.models import DurableTransport, history_for
from stage import Stage


@pytest.mark.parametrize("case", CASES)
async def test_threads(stage: Stage, case: str) -> None:
    thread = Thread(stage)
    http = httpx.AsyncClient(transport=DurableTransport(thread.transport))
    chat = openai.AsyncOpenAI(api_key="none", base_url="http://127.0.0.1/v1", http_client=http).chat.completions

    async def agent(run: Any) -> None:
        try:
            await chat.create(model="m", **await history_for(run, "openai"))
        except openai.BadRequestError:
            if "fallback" not in thread.turn:
                raise
            image = {"type": "image_url", "image_url": {"url": url_of(thread.turn["fallback"])}}
            await chat.create(model="m", messages=[{"role": "user", "content": [image]}])

    await thread.play(case, agent)
