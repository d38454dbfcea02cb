"""After a provider has rejected an attachment, the thread goes on, and keeps its good ones."""

import base64
from typing import Any

import httpx
import openai
import pytest

from attachments import CASES, Thread, url_of, with_images
from runlog.models import history_for, transport_for
from stage import Stage, user_input


def chat_of(thread: Thread, run: Any) -> Any:
    http = httpx.AsyncClient(transport=transport_for(run, thread.transport))
    return openai.AsyncOpenAI(api_key="none", base_url="http://127.0.0.1/v1", http_client=http).chat.completions


@pytest.mark.parametrize("case", CASES)
async def test_threads(stage: Stage, case: str) -> None:
    thread = Thread(stage)

    async def agent(run: Any) -> None:
        try:
            await chat_of(thread, run).create(
                model=thread.model, **await history_for(run, "openai", model=thread.model)
            )
        except openai.BadRequestError:
            if "fallback" not in thread.turn:
                raise
            image = {"type": "image_url", "image_url": {"url": url_of(thread.turn["fallback"])}}
            await chat_of(thread, run).create(model="m", messages=[{"role": "user", "content": [image]}])

    await thread.play(case, agent)


@pytest.mark.parametrize("format", ["openai", "anthropic"])
async def test_a_text_file(stage: Stage, format: Any, caplog: pytest.LogCaptureFixture) -> None:
    thread = Thread(stage)

    async def agent(run: Any) -> None:
        await chat_of(thread, run).create(model="m", **await history_for(run, format))

    for text in ("GOOD", "\ufeffBAAD ü???\n", "GOOD too", "Thanks"):
        source = {"type": "data", "mimeType": "text/csv", "value": base64.urlsafe_b64encode(text.encode()).decode()}
        await stage.turn(
            agent, user_input([{"type": "document", "source": source}]), "failed" if "BAAD" in text else "completed"
        )
    assert thread.prompts == ["GOOD", "GOOD BAAD", "GOOD note GOOD", "GOOD note GOOD"]
    assert caplog.text.count("leaves out") == 1


@pytest.mark.parametrize("step", ["load", "model"])  # the second is the record of a model call without a name
@pytest.mark.parametrize("status", [400, 413, 415, 422, 403, 404, None])
async def test_the_failure_of_a_step(stage: Stage, step: str, status: int | None) -> None:
    class StoreError(Exception):
        status_code = status

    async def load(_: Any) -> None:
        raise StoreError("Unsupported document")

    await stage.turn(lambda run: run.step(step, load), with_images("GOOD"), "failed")
    history = (await stage.turn(lambda run: history_for(run, "openai", model="m"))).result
    assert ("GOOD" in str(history)) == (step == "load" and status in (403, 404, None))


@pytest.mark.parametrize(
    ("asked", "named", "failures", "wanted"),
    [
        (["blind", "m"], ["blind", "m"], 0, ["note", "GOOD"]),
        (["blind"], [None], 1, ["note"]),
        (["blind"], ["m"], 1, ["note"]),
        (["blind", "m"], [None, None], 0, ["GOOD", "GOOD"]),
        (["blind", "m"], ["blind", "blind"], 0, ["GOOD", "GOOD"]),
        (["m", "blind"], ["m", "m"], 0, ["GOOD", "GOOD"]),
        (["m", "blind"], ["m", "m"], 2, ["note", "note"]),
    ],
)
async def test_a_model_reads_no_images(stage: Stage, asked: Any, named: Any, failures: int, wanted: Any) -> None:
    thread = Thread(stage)

    async def agent(run: Any) -> str:
        thread.prompts = []
        for model, name in zip(asked, named, strict=True):
            try:
                await chat_of(thread, run).create(model=model, **await history_for(run, "openai", model=name))
            except openai.BadRequestError:
                if failures:
                    raise
        return "handled"  # without a result, the run would fail after a failed last call

    for turn, images in enumerate(["GOOD", "", ""]):
        await stage.turn(agent, with_images(images), "failed" if turn < failures else "completed")
    assert thread.prompts == wanted
