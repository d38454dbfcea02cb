"""A scripted provider behind the real OpenAI client. Each reply has a nonce, so no call says the same as another."""

import hashlib
import json
import re
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import httpx
from agents import OpenAIChatCompletionsModel, OpenAIResponsesModel
from assistant import USAGE, sse
from openai import AsyncOpenAI

NONCE = re.compile(r"nonce[0-9a-f]{32}")


@dataclass
class Say:
    """A reply. `NONCE` in its text stands for the nonce."""

    text: str = ""
    calls: tuple[tuple[str, dict[str, Any]], ...] = ()
    status: str = "completed"
    searches: bool = False
    compacts: bool = False
    """The reply also has a compaction, and a commentary before its message."""
    has_deadline: bool = False
    """The reply also has the deadline of persistent reasoning."""
    signature: int = 1
    """How many times the signature of its reasoning has the nonce."""
    ids: tuple[str, ...] = ()
    """Those of the calls, instead of unique ones."""


def call(*names: str, **arguments: Any) -> Say:
    return Say("I call NONCE", tuple((name, arguments) for name in names))


class Provider:
    def __init__(self, reach: Callable[[str], Awaitable[None]]) -> None:
        """`reach` is called in the middle of each reply."""
        self.reuses_ids = False
        self.id_suffix = ""
        self.rejects = ""
        """A request with this text gets the status 400."""
        self.faults: list[str] = []
        """Each spoils one reply: it `ends` before its last event, its connection `breaks`, or the server `fails`."""
        self.prompts: list[Any] = []
        self.answers = 0
        """The number of replies that were sent to their end."""
        self.labels: dict[str, str] = {}
        """For each nonce, a name of the prompt to which it has replied. It is the same with and without runlog."""
        self._reach = reach
        self._scripts: dict[str, dict[str, Say | str]] = {}

    def model(self, name: str, script: dict[str, Say | str] | None = None, *, chat: bool = False) -> Any:
        """The keys of a script are the user's last text, or the name of the last tool with a result."""
        self._scripts[name] = script or {}
        return (OpenAIChatCompletionsModel if chat else OpenAIResponsesModel)(name, self.client())

    def client(self) -> AsyncOpenAI:
        http: Any = httpx.AsyncClient(transport=httpx.MockTransport(self._respond))
        return AsyncOpenAI(
            api_key="none", base_url="http://127.0.0.1/v1", http_client=http, max_retries=len(self.faults)
        )

    def labelled(self, value: Any) -> str:
        return NONCE.sub(lambda found: self.labels[found[0]], json.dumps(value, sort_keys=True, default=repr))

    async def _respond(self, request: httpx.Request) -> httpx.Response:
        body = json.loads(request.content)
        streams, _ = body.pop("stream", False), body.pop("stream_options", None)
        items = body.pop("input", None) or body.pop("messages")
        self.prompts.append(prompt := {**body, "input": items})
        if self.rejects and self.rejects in json.dumps(items):
            return httpx.Response(400, json={"error": {"message": "not an image"}})
        nonce, label = f"nonce{uuid.uuid4().hex}", hashlib.sha256(self.labelled(prompt).encode()).hexdigest()[:8]
        self.labels[nonce] = label
        say = self._scripts[body["model"]].get(_cue(items), f"{body['model']} answers NONCE")
        say = Say(say) if isinstance(say, str) else say
        calls = [
            {"call_id": f"call_{n}" + ("" if self.reuses_ids else nonce), "name": name, "arguments": json.dumps(given)}
            for n, (name, given) in enumerate(say.calls)
        ]
        for one, id in zip(calls, say.ids, strict=False):
            one["call_id"] = id
        for one in calls if self.id_suffix else ():
            one["call_id"] += self.id_suffix
        form = _completion if request.url.path.endswith("completions") else _response
        whole, events = form(body["model"], nonce, say, calls)

        fault = self.faults.pop(0) if self.faults else None

        async def stream() -> AsyncIterator[bytes]:
            for event in events[:-1] if fault else events:
                self.answers += event is events[-1]
                yield sse(event)
                await self._reach(label)
            if fault == "breaks":
                raise httpx.RemoteProtocolError("peer closed connection without sending complete message body")
            if fault == "fails":
                yield sse({"error": {"type": "server_error", "message": "try again"}})

        if streams or fault:
            return httpx.Response(200, content=stream())
        await self._reach(label)
        self.answers += 1
        return httpx.Response(200, json=whole)


def _response(model: str, nonce: str, say: Say, calls: list[Any]) -> tuple[Any, list[Any]]:
    text = say.text.replace("NONCE", nonce)
    summary = [{"type": "summary_text", "text": f"I think: {text}"}]
    content = [{"type": "output_text", "text": text, "annotations": []}]
    search = {"type": "web_search_call", "id": f"ws_{nonce}", "status": "completed"}
    compaction = {"type": "compaction", "id": f"cmp_{nonce}", "encrypted_content": nonce * 40_000}
    message = {"type": "message", "id": f"msg_{nonce}", "role": "assistant", "status": say.status, "content": content}
    commentary = message | {"id": f"msg_0{nonce}", "phase": "commentary"}
    deadline = {"type": "reasoning_deadline", "id": f"rd_{nonce}", "deadline": "2030-01-02", "reason": "turn_start"}
    output = [
        {"type": "reasoning", "id": f"rs_{nonce}", "summary": summary, "encrypted_content": nonce * say.signature},
        *[deadline] * say.has_deadline,
        *[search | {"action": {"type": "search", "query": "news"}}] * say.searches,
        *([compaction, commentary, message | {"phase": "final_answer"}] if say.compacts else [message] * bool(text)),
        *({"type": "function_call", "id": f"fc_{n}{nonce}", **one} for n, one in enumerate(calls)),
    ]
    response = {"id": f"resp_{nonce}", "model": model, "status": say.status, "output": output, "usage": USAGE}
    return response, [
        {"type": "response.output_item.added", "output_index": 0, "item": {**output[0], "summary": []}},
        {"type": "response.reasoning_summary_text.delta", "output_index": 0, "delta": summary[0]["text"]},
        {"type": "response.output_text.delta", "output_index": 1, "delta": text * (1 + say.compacts)},
        {"type": f"response.{say.status}", "response": response},
    ]


def _completion(model: str, nonce: str, say: Say, calls: list[Any]) -> tuple[Any, list[Any]]:
    calls = [{"index": n, "id": one.pop("call_id"), "type": "function", "function": one} for n, one in enumerate(calls)]
    message = {"role": "assistant", "content": say.text.replace("NONCE", nonce), "tool_calls": calls or None}
    usage = {"prompt_tokens": 10, "completion_tokens": 5, "total_tokens": 15}
    head, reason = {"id": nonce, "created": 1, "model": model}, "stop" if say.status == "completed" else "length"
    return {**head, "choices": [{"index": 0, "message": message, "finish_reason": reason}], "usage": usage}, [
        {**head, "choices": [{"index": 0, "delta": message}]},
        {**head, "choices": [{"index": 0, "delta": {}, "finish_reason": reason}], "usage": usage},
    ]


def _cue(items: list[Any]) -> str:
    last = items[-1]
    if id := last.get("call_id") or last.get("tool_call_id"):
        names = {item["call_id"]: item["name"] for item in items if item.get("type") == "function_call"}
        names |= {one["id"]: one["function"]["name"] for item in items for one in item.get("tool_calls") or ()}
        return str(names.get(id))
    return str(last.get("content"))
