"""How each API takes its own answers back in a prompt.

A form leaves out what would make the provider reject all later prompts.
"""

import json
import re
from abc import ABC, abstractmethod
from collections import Counter
from typing import Any, ClassVar

from .._events import Json, to_text
from ._anthropic import content_of
from ._wire import objects_in, without

_CALLS = ("function_call", "custom_tool_call")  # of Responses
_GEMINI_MEMBERS: dict[str, tuple[str, ...]] = {  # of a part, each with its own members
    "text": (),
    "thought": (),
    "thoughtSignature": (),
    "functionCall": ("id", "name", "args"),
    "inlineData": ("mimeType", "data"),
    "fileData": ("mimeType", "fileUri"),
    "executableCode": ("language", "code"),
    "codeExecutionResult": ("outcome", "output"),
}


class PromptForm(ABC):
    """A prompt is a list of items. A piece is an item, or a block or part of one."""

    wire: ClassVar[str]
    member: ClassVar[str]
    """The member of a request that has the items."""
    has_model_in_path: ClassVar[bool] = False

    def names_of(self, model: str) -> list[str]:
        """Returns the names that a stored answer of a model can have."""
        return [model, re.sub("^.*/|:.*$", "", model)] if self.has_model_in_path else [model]

    @abstractmethod
    def pieces_of(self, stored: Json) -> list[Json]:
        """Returns those of the value of a step."""

    def piece_for(self, text: str) -> Json:
        """Returns a text of the assistant."""
        return {"role": "assistant", "content": text}

    def joined(self, pieces: list[Json]) -> list[Json]:
        """Returns the items for the pieces of the assistant."""
        return pieces

    @abstractmethod
    def calls_in(self, items: list[Json]) -> list[Json]:
        """Returns the calls of the agent's tools."""

    @abstractmethod
    def results_in(self, items: list[Json]) -> list[Json]:
        """Returns the results in a part of an export."""

    @abstractmethod
    def connect(self, call: Json, exported: Json, result: Json, used_ids: set[object]) -> None:
        """Makes a call valid, and its result fit to it."""

    def completed(self, items: list[Json]) -> list[Json]:
        """Checks the whole prompt."""
        return items


class _ChatForm(PromptForm):
    wire, member = "chat", "messages"

    def pieces_of(self, stored: Json) -> list[Json]:
        message = _body_of(stored)["choices"][0]["message" if "body" in stored else "delta"]
        calls = [without(call, "index") for call in objects_in(message.get("tool_calls"))]
        rest = without(message, "tool_calls", "function_call")  # the conversation has no result for the second
        return [{"content": None, **rest, "role": "assistant"} | ({"tool_calls": calls} if calls else {})]

    def calls_in(self, items: list[Json]) -> list[Json]:
        return _inside(items, "tool_calls")

    def results_in(self, items: list[Json]) -> list[Json]:
        return [item for item in items if item["role"] == "tool"]

    def connect(self, call: Json, exported: Json, result: Json, used_ids: set[object]) -> None:
        result["tool_call_id"] = call["id"] = _unused(call.get("id"), used_ids) or exported["id"]
        if not call.get("custom"):
            call["type"] = call.get("type") or "function"
            _repair(call.setdefault("function", {}), exported["function"])


class _ResponsesForm(PromptForm):
    wire, member = "responses", "input"

    def pieces_of(self, stored: Json) -> list[Json]:
        items = objects_in((stored.get("body") or stored["frames"][0]["response"])["output"])
        kinds = [item.get("type") for item in items]
        other_calls = Counter(one["call_id"] for one in items if one.get("call_id") and one.get("type") not in _CALLS)
        lacks_result = "mcp_approval_request" in kinds or 1 in other_calls.values()
        can_expire = not all(one.get("encrypted_content") or one.get("content") for one in _typed(items, "reasoning"))
        if not (lacks_result or can_expire or kinds[-1:] == ["reasoning"]):
            return items
        # OpenAI rejects an item with an id if the reasoning before it is missing.
        return [without(item, "id") for item in _typed(items, *_CALLS, "message", "compaction")]

    def calls_in(self, items: list[Json]) -> list[Json]:
        return _typed(items, *_CALLS)

    def results_in(self, items: list[Json]) -> list[Json]:
        return _typed(items, "function_call_output")

    def connect(self, call: Json, exported: Json, result: Json, used_ids: set[object]) -> None:
        result["call_id"] = call["call_id"] = _unused(call.get("call_id"), used_ids) or exported["call_id"]
        result["type"] = f"{call['type']}_output"
        if call["type"] == "function_call":
            _repair(call, exported)


class _AnthropicForm(PromptForm):
    wire, member, has_model_in_path = "anthropic", "messages", True

    def pieces_of(self, stored: Json) -> list[Json]:
        blocks = stored["body"]["content"] if "body" in stored else content_of(stored["frames"])
        return [block for block in blocks if block["type"] != "text" or (block.get("text") or "").strip()]

    def piece_for(self, text: str) -> Json:
        return {"type": "text", "text": text}

    def joined(self, pieces: list[Json]) -> list[Json]:
        end = max((at for at, block in enumerate(pieces, 1) if not block["type"].endswith("thinking")), default=0)
        return [{"role": "assistant", "content": pieces[:end]}]

    def calls_in(self, items: list[Json]) -> list[Json]:
        return _typed(_inside(items, "content"), "tool_use")

    def results_in(self, items: list[Json]) -> list[Json]:
        return _typed(_inside(items, "content"), "tool_result")

    def connect(self, call: Json, exported: Json, result: Json, used_ids: set[object]) -> None:
        call |= exported | {"id": _unused(call.get("id"), used_ids) or exported["id"]}
        result["tool_use_id"] = call["id"]

    def completed(self, items: list[Json]) -> list[Json]:
        """A run can end before the answer with the result of a provider's tool. A citation can lack its source."""
        blocks = _inside(items, "content")
        paired = {block.get("id") for block in blocks} & {block.get("tool_use_id") for block in blocks} | {None}

        def is_paired(block: Json) -> bool:
            return block.get("id" if block["type"].endswith("tool_use") else "tool_use_id") in paired

        found = {page["url"] for page in _inside([*filter(is_paired, blocks)], "content") if "url" in page}
        for block in blocks:
            if (block.get("caller") or {}).get("tool_id") not in paired:
                del block["caller"]
            if any(citation.get("url") not in found for citation in objects_in(block.get("citations"))):
                del block["citations"]
        return [message | {"content": [*filter(is_paired, message["content"])]} for message in items]


class _GeminiForm(PromptForm):
    wire, member, has_model_in_path = "gemini", "contents", True

    def pieces_of(self, stored: Json) -> list[Json]:
        def has_content(part: Json) -> object:
            call = part.get("functionCall")
            return call.get("name") if call is not None else part.get("text") != "" or part.get("thoughtSignature")

        parts = map(_known_part, _body_of(stored)["candidates"][0]["content"]["parts"])
        return [part for part in parts if part and has_content(part)]

    def piece_for(self, text: str) -> Json:
        return {"text": text}

    def joined(self, pieces: list[Json]) -> list[Json]:
        return [{"role": "model", "parts": pieces}]

    def calls_in(self, items: list[Json]) -> list[Json]:
        return _inside(_inside(items, "parts"), "functionCall")

    def results_in(self, items: list[Json]) -> list[Json]:
        return _inside(_inside(items, "parts"), "functionResponse")

    def connect(self, call: Json, exported: Json, result: Json, used_ids: set[object]) -> None:
        call |= {"args": exported["args"]} if exported["args"] else {}
        result |= {name: call[name] for name in ("id", "name") if call.get(name)}
        result["response"]["result"] = _value_of(result["response"]["result"])


PROMPT_FORMS = {
    "openai": _ChatForm(),
    "responses": _ResponsesForm(),
    "anthropic": _AnthropicForm(),
    "gemini": _GeminiForm(),
}


def _body_of(stored: Json) -> Any:
    return stored.get("body") or stored["frames"][0]


def _known_part(part: Json) -> Json:
    """Google's SDK accepts unknown members in an answer, but not in a prompt. A part of an unknown kind is empty."""
    known = {
        name: {one: part[name][one] for one in inner if one in part[name]} if inner else part[name]
        for name, inner in _GEMINI_MEMBERS.items()
        if part.get(name) is not None
    }
    return known if without(known, "thought", "thoughtSignature") else {}


def _inside(objects: list[Json], name: str) -> list[Json]:
    return [inner for one in objects for inner in objects_in(one.get(name))]


def _typed(objects: list[Json], *types: str) -> list[Json]:
    return [one for one in objects if one.get("type") in types]


def _unused(id: object, used_ids: set[object]) -> str | None:
    return id if isinstance(id, str) and id not in used_ids else None


def _repair(function: Json, exported: Json) -> None:
    """A model can write a name or arguments that its provider does not accept in a prompt."""
    function["name"], arguments = exported["name"], function.get("arguments")
    if not (isinstance(arguments, str) and (arguments.strip() or "{}") == exported["arguments"]):
        function["arguments"] = exported["arguments"]


def _value_of(text: str) -> object:
    """The log has the value of a tool as a text."""
    try:
        value = json.loads(text)
        return value if isinstance(value, dict | list | None) and to_text(value) == text else text
    except ValueError:
        return text
