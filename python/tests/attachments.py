"""Plays the threads of test/models/attachments.json with the client of OpenAI.

In each turn, the user `send`s some images, and the first request must have those of `prompt`. The provider rejects the
image BAAD. With `error`, it refuses every request without the image LOGO. With `fallback`, the agent then asks with
only that image. A turn can name its `model`.
"""

import json
import re
import uuid
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import httpx

from stage import Stage, user_input

CASES = json.loads((Path(__file__).parents[2] / "test/models/attachments.json").read_text())


def with_images(names: str) -> Any:
    sources = ({"type": "data", "mimeType": "image/png", "value": name} for name in names.split())
    return user_input([{"type": "image", "source": source} for source in sources] or "Go on")


def url_of(name: str) -> str:
    return f"data:image/png;base64,{name}"


def converted(data: str) -> str:
    """Like an upload, it has another result each time."""
    return url_of(data + uuid.uuid4().hex)


class Thread:
    def __init__(self, stage: Stage) -> None:
        self.stage, self.transport = stage, httpx.MockTransport(self._respond)
        self.turn: dict[str, str] = {}
        self.prompts: list[str] = []
        self._calls_tool = False

    @property
    def model(self) -> str:
        return self.turn.get("model", "m")

    async def play(self, case: str, agent: Callable[[Any], Awaitable[Any]]) -> None:
        for turn in CASES[case]:
            self.turn, self.prompts = turn, []
            fails = ("error" in turn or "BAAD" in turn["prompt"]) and "fallback" not in turn
            await self.stage.turn(agent, with_images(turn["send"]), "failed" if fails else "completed")
            assert self.prompts[0] == turn["prompt"]

    async def steer(self, agent: Callable[[Any], Awaitable[Any]]) -> None:
        """The agent has the tool `look`."""
        self._calls_tool = True
        await self.stage.turn(agent, with_images("GOOD"), "failed")
        await self.stage.turn(agent, "Then without it")
        assert self.prompts == ["GOOD", "GOOD BAAD", "GOOD note"]

    async def look(self) -> str:
        """Meanwhile, the user sends a bad image."""
        await self.stage.ask(with_images("BAAD"), on_busy="enqueue")
        return "seen"

    def _respond(self, request: httpx.Request) -> httpx.Response:
        body = request.content.decode()
        self.prompts.append(" ".join(re.findall("GOOD|BAAD|left out", body)).replace("left out", "note"))
        is_bad = "BAAD" in body or ("GOOD" in body and json.loads(body)["model"] == "blind")
        if "LOGO" not in body and (error := self.turn.get("error", "400 not an image" if is_bad else "")):
            fields = {"message": error[4:], "type": "invalid_request_error", "param": None, "code": None}
            return httpx.Response(int(error[:3]), json={"error": fields})
        call = {"index": 0, "id": "c", "type": "function", "function": {"name": "look", "arguments": "{}"}}
        message = {"role": "assistant", "content": "fine", "tool_calls": [call] if self._calls_tool else []}
        self._calls_tool, streams = False, json.loads(body).get("stream")
        choice = {"index": 0, "delta" if streams else "message": message, "finish_reason": "stop"}
        reply = json.dumps({"id": uuid.uuid4().hex, "created": 1, "model": "m", "choices": [choice]})
        headers = {"content-type": "text/event-stream" if streams else "application/json"}
        return httpx.Response(200, text=f"data: {reply}\n\ndata: [DONE]\n\n" if streams else reply, headers=headers)
