"""Leaves out the thinking blocks that Anthropic would reject.

Anthropic signs thinking together with all messages before it, and rejects it after other messages.
A library can have sent those in another form than the conversation has, for example the error of a tool. Each later run
of the thread would then fail. So a reasoning message has a digest of what came before it.

The signature also covers the system prompt and the tools, which a clock or a deploy changes. Only the next request
shows those, so the transport compares them. The JavaScript package computes the same digests.
"""

import functools
import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .._api_types import JsonObject
from .._events import object_in
from .._steps._execution import Execution
from ._live_events import SIGNED_AFTER, SIGNED_WITH
from ._wire import objects_in, text_of, without

_SIGNED_FIELDS = ("role", "type", "text", "source", "id", "name", "input", "tool_use_id")  # the model reads these


class EarlierThinking:
    """The thinking that `history_for` has given to a run, or that an earlier host has got with another setup.

    A setup is the system prompt together with the tools.
    """

    def __init__(self, _: Execution) -> None:
        self._setups: dict[Any, str | None] = {}  # by signature

    def expect(self, conversation: Iterable[Any]) -> None:
        """Records the setups of the thinking in the conversation before the run."""
        self._setups |= {_signature_of(one): (one.get("metadata") or {}).get(SIGNED_WITH) for one in conversation}

    def expect_stale(self, stored: JsonObject) -> None:
        """Records a stored reply to a request with another system prompt or other tools."""
        streamed = [[frame.get("content_block"), *frame.get("deltas", ())] for frame in stored.get("frames", ())]
        parts = objects_in([*stored.get("body", {}).get("content", ()), *(part for one in streamed for part in one)])
        self._setups |= dict.fromkeys(map(_signature_in, parts), "stale")

    def without_stale(self, request: JsonObject) -> JsonObject | None:
        """Returns a request without this thinking, if some of it was signed with another setup."""
        blocks = filter(self._has, _blocks_of(request.get("messages")))
        setups = {self._setups[_signature_in(block)] for block in blocks} - {None}
        if not setups or setups == {setup_of(request)}:
            return None
        return request | {"messages": without_thinking(objects_in(request["messages"]), self._has)}

    def _has(self, block: JsonObject) -> bool:
        return _is_thinking(block) and _signature_in(block) in self._setups


def setup_of(request: JsonObject) -> str:
    """Returns the digest of the system prompt and the tools of a request."""
    tools = [without(tool, "cache_control") for tool in objects_in(request.get("tools"))]
    return _digest("", [text_of(request.get("system")), tools])


def digest_of(messages: Any) -> str:
    """Returns the digest for thinking that follows some messages."""
    digests = [digest for _, digest in _with_digests(messages)]
    return digests[-1] if digests else ""


def is_as_signed(messages: list[JsonObject], conversation: Iterable[Any]) -> bool:
    """Returns whether all thinking in an export follows what it was signed with, as far as the conversation knows."""
    signed = {_signature_of(one): (one.get("metadata") or {}).get(SIGNED_AFTER) for one in conversation}
    thinking = ((block, digest) for block, digest in _with_digests(messages) if _is_thinking(block))
    return all(signed.get(_signature_in(block)) in (None, digest) for block, digest in thinking)


def _is_thinking(block: JsonObject) -> bool:
    return block.get("type") in ("thinking", "redacted_thinking")


def without_thinking(
    messages: list[JsonObject], is_unwanted: Callable[[JsonObject], bool] = _is_thinking
) -> list[JsonObject]:
    """Returns a copy without these blocks, and without the messages that have no others."""
    kept = []
    for message in messages:
        blocks = objects_in(message.get("content"))
        if not any(map(is_unwanted, blocks)):
            kept.append(message)
        elif content := [block for block in blocks if not is_unwanted(block)]:
            kept.append(message | {"content": content})
    return kept


def _signature_in(block: JsonObject) -> str:
    return str(block.get("signature") or block.get("data"))


def _signature_of(message: JsonObject) -> Any:
    of_provider = functools.reduce(object_in, ("metadata", "ai-sdk", "providerMetadata", "anthropic"), message)
    return message.get("encryptedValue") or of_provider.get("redactedData")


def _blocks_of(messages: Any) -> Iterator[JsonObject]:
    for message in objects_in(messages):
        content = message.get("content")
        for block in [{"type": "text", "text": content}] if isinstance(content, str) else objects_in(content):
            yield block | {"role": message.get("role")}


def _with_digests(messages: Any) -> Iterator[tuple[JsonObject, str]]:
    """Yields each block, with the digest of all up to the last block that is no thinking."""
    whole = before_thinking = ""
    for block in _blocks_of(messages):
        content = block.get("content")  # of the result of a tool
        sources = [part["source"] for part in objects_in(content) if "source" in part]
        result = [text_of(content), sources, bool(block.get("is_error"))]
        whole = _digest(whole, [*map(block.get, _SIGNED_FIELDS), *result, block.get("signature"), block.get("data")])
        before_thinking = before_thinking if _is_thinking(block) else whole
        yield block, before_thinking


def _digest(before: str, value: object) -> str:
    plain = json.loads(json.dumps(value), parse_float=_number_of)  # this also joins the halves of surrogate pairs
    text = before + json.dumps(plain, sort_keys=True, ensure_ascii=False, separators=(",", ":"))
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:32]


def _number_of(text: str) -> float:
    """JavaScript writes 5.0 as 5."""
    number = float(text)
    return int(number) if number.is_integer() else number
