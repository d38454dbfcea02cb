"""What a history costs, and what the host does if a node cannot give it."""

import asyncio
import base64
import os
import re
from typing import Any

import httpx
import pytest

from callers_scope import CallersTransport
from runlog import RunlogError
from runlog._cluster._nodes import Nodes
from runlog.models import history_for
from stage import Stage, user_input

HELLO = {"choices": [{"message": {"role": "assistant", "content": "Hello.", "reasoning": "own"}}]}


class Chat:
    """Notes the round trips of a turn, from its claim until the model is asked. The first token needs one more."""

    def __init__(self, stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
        self.stage, self.prompt, self.trips, self.bytes = stage, "none", ["claim"], 0
        self.together, self.barrier, fetch = tuple[str, ...](), asyncio.Barrier(2), Nodes._fetch

        async def counting(nodes: Nodes, request: Any) -> Any:
            path = request.path.partition("?")[0]
            if self.prompt or re.search("claims|lease|cancels|clock|/events|append|/runs$", path):
                return await fetch(nodes, request)
            if (name := path.rpartition("/")[2]) not in self.together:
                self.trips.append(name)
            elif await self.barrier.wait() == 0:
                self.trips.append("together")
            answer, data = await fetch(nodes, request)
            self.bytes += len(data)
            return answer, data

        monkeypatch.setattr(Nodes, "_fetch", counting)

    def answer(self, request: httpx.Request) -> httpx.Response:
        self.prompt = request.content.decode()
        self.asked.set()
        if "image/png" in self.prompt:
            return httpx.Response(400, json={"error": {"message": "no image input"}})
        return httpx.Response(200, json=HELLO)

    async def agent(self, run: Any) -> None:
        body = {"model": "m", **await history_for(run, "openai", model="m")}
        async with httpx.AsyncClient(transport=CallersTransport(httpx.MockTransport(self.answer))) as http:
            await http.post("http://127.0.0.1/v1/chat/completions", json=body)

    async def turn(self, content: Any, *together: str, status: str = "completed", **options: Any) -> list[str]:
        """Two requests in `together` wait for each other. So they are one trip, or the turn never ends."""
        self.prompt, self.trips, self.bytes, self.together, self.asked = "", ["claim"], 0, together, asyncio.Event()
        run_id = await self.stage.ask(user_input(content), **options)
        await asyncio.wait_for(self.asked.wait(), 300)
        assert await self.stage.status(run_id) == status
        return self.trips


@pytest.fixture
def chat(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> Chat:
    return Chat(stage, monkeypatch)


async def test_a_later_turn_and_turn_101_on_a_new_host(stage: Stage, chat: Chat) -> None:
    async with stage.serving(chat.agent):
        await chat.turn("Hi.")
        assert await chat.turn("More.") == ["claim", "prompt"]
        for _ in range(98):
            await chat.turn("More. " * 300)
    async with stage.serving(chat.agent):
        await chat.turn("Are you ready?", thread_id=f"{stage.thread_id}-another")
        assert await chat.turn("Thanks.") == ["claim", "transcript", "prompt"]
        await chat.turn("Bye.")
    assert chat.prompt.count('"own"') == 101
    assert chat.bytes < 10_000


@pytest.mark.parametrize(("size", "reads"), [(30_000, ["together"]), (600_000, ["transcript", "together"])])
async def test_an_old_photo(stage: Stage, chat: Chat, size: int, reads: list[str]) -> None:
    value = base64.b64encode(os.urandom(size)).decode()
    async with stage.serving(chat.agent):
        await chat.turn([{"type": "image", "source": {"type": "data", "mimeType": "image/jpeg", "value": value}}])
        for content in ("Nice?", "Thanks."):
            assert await chat.turn(content, "prompt", "records") == ["claim", *reads]
    assert value in chat.prompt
    assert chat.bytes < 10_000


async def test_a_picture_reaches_another_model_until_that_rejects_it(stage: Stage, chat: Chat) -> None:
    url = f"data:image/png;base64,{base64.b64encode(os.urandom(6000)).decode()}"

    async def draw(step: Any) -> None:
        step.emit({"type": "ACTIVITY_SNAPSHOT", "messageId": "fox", "activityType": "file", "content": {"url": url}})

    await stage.turn(lambda run: run.step("draw", draw))
    async with stage.serving(chat.agent):
        for has_picture, status in ((True, "failed"), (False, "completed")):
            await chat.turn("What is it?", status=status)
            assert (url in chat.prompt) == has_picture


async def test_a_host_that_may_not_read_steps(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    fetch = Nodes._fetch

    async def refusing(nodes: Nodes, request: Any) -> Any:
        if "model=" in request.path:
            raise RunlogError("forbidden", "refused")
        return await fetch(nodes, request)

    monkeypatch.setattr(Nodes, "_fetch", refusing)
    ended = await stage.turn(lambda run: history_for(run, "openai", model="m"), "Hi")
    assert len(ended.result["messages"]) == 1
