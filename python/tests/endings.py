"""The ways in which a provider can end a reply, for the tests of each adapter. The shared mock plays them."""

import json
import uuid
from typing import Any

import httpx

from stage import Stage

TEXT = "Chapter one"
CHARGE = {"name": "charge", "args": {"euros": 300}}
ENDINGS = {
    "openai": ["length", "content_filter", "refusal"],
    "responses": ["max_output_tokens", "content_filter", "refusal"],
    "anthropic": ["max_tokens", "model_context_window_exceeded", "refusal", "pause_turn", "stop_sequence"],
    "gemini": ["MAX_TOKENS", "SAFETY", "RECITATION"],
}
"""Those of each API, beside the usual one. The first is the limit of tokens."""


def endings_of(*apis: str) -> list[tuple[str, str | None]]:
    return [(api, ending) for api in apis for ending in (None, *ENDINGS[api])]


class Script:
    """A model of the mock. Its first reply has `TEXT`, and the given fields. Replies after a result have their own."""

    def __init__(self, mock_url: str, **reply: Any) -> None:
        name = uuid.uuid4().hex
        self.url, self._control = f"{mock_url}/{name}", f"{mock_url}/scripts/{name}"
        first = {"text": TEXT} | {field: value for field, value in reply.items() if value}
        self._request("PUT", json={"turns": [first, {"text": "Later {n}"}]})

    def end_replies_as_usual(self) -> None:
        self._request("PUT", json={"turns": [{"text": "Later {n}"}]})

    def last_prompt(self) -> str:
        return json.dumps(self._request("GET").json()["requests"][-1]["body"])

    def _request(self, method: str, **options: Any) -> httpx.Response:
        return httpx.request(method, self._control, verify=False, trust_env=False, **options).raise_for_status()


async def first_turn(stage: Stage, script: Script, agent: Any, status: str = "completed") -> tuple[list[Any], bool]:
    """Plays two turns. It returns the replies and results of the first, and whether the second prompt has `TEXT`."""
    await stage.turn(agent, "Write.", status)
    said = [message.get("content") for message in await stage.messages() if message["role"] in ("assistant", "tool")]
    script.end_replies_as_usual()
    await stage.turn(agent, "Go on.")
    return said, TEXT in script.last_prompt()
