"""Leaves out the thinking blocks that Anthropic would reject.

Anthropic signs each thinking block together with everything before it in the prompt. If a later request has the block
after different content, it is rejected, and so is each later run of the thread. Two things can differ:
- The messages. A library may have sent a tool's error in another form than the conversation stores.
- The "setup", which is the system prompt and the tools. A clock or a deploy changes it.

So each reasoning message in the log has two digests in its metadata. The JavaScript package computes the same ones.
- SIGNED_AFTER covers the messages before it. `history_for` checks it with `is_as_signed` when it builds a prompt.
- SIGNED_WITH covers the setup. Only a request shows the setup, so the HTTP transport checks it, with `EarlierThinking`.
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
from ._provider_json import objects_in, text_of, without

_SIGNED_FIELDS = ("role", "type", "text", "source", "id", "name", "input", "tool_use_id")  # the model reads these


class EarlierThinking:
    """Tracks the setup with which each thinking block of an earlier run or an earlier host was signed."""

    def __init__(self, _: Execution) -> None:
        """`Execution.singleton` creates one for each run, and passes the execution, which is not needed here."""
        self._setups: dict[Any, str | None] = {}  # the setup's digest by signature. None if it is unknown

    def expect(self, conversation: Iterable[Any]) -> None:
        """Records the setups of the thinking in the conversation before the run, which later requests will contain."""
        self._setups |= _digests_by_signature(conversation, SIGNED_WITH)

    def expect_stale(self, stored: JsonObject) -> None:
        """Marks the thinking of a replayed reply as stale, because the setup has changed since it was stored."""
        # The signature is in the `content` of a plain reply. In a stream, it is in a block's start or in its deltas.
        parts = [*stored.get("body", {}).get("content", ())]
        for frame in stored.get("frames", ()):
            parts += [frame.get("content_block"), *frame.get("deltas", ())]
        # No digest equals the text "stale", so these blocks match no request.
        self._setups |= dict.fromkeys(map(_signature_in, objects_in(parts)), "stale")

    def without_stale(self, request: JsonObject) -> JsonObject | None:
        """Returns a request without the tracked thinking if some of it has another setup. Otherwise returns None."""
        blocks = filter(self._is_tracked, _blocks_of(request.get("messages")))
        setups = {self._setups[_signature_in(block)] for block in blocks} - {None}
        if not setups or setups == {setup_digest_of(request)}:
            return None
        return request | {"messages": without_thinking(objects_in(request["messages"]), self._is_tracked)}

    def _is_tracked(self, block: JsonObject) -> bool:
        return _is_thinking(block) and _signature_in(block) in self._setups


def setup_digest_of(request: JsonObject) -> str:
    """Returns the digest of the system prompt and the tools of a request."""
    tools = [without(tool, "cache_control") for tool in objects_in(request.get("tools"))]
    return _digest("", [text_of(request.get("system")), tools])


def digest_of(messages: Any) -> str:
    """Returns the digest for thinking that follows some messages."""
    digests = [digest for _, digest in _with_digests(messages)]
    return digests[-1] if digests else ""


def is_as_signed(messages: list[JsonObject], conversation: Iterable[Any]) -> bool:
    """Returns whether each thinking block of a prompt still follows the messages that it was signed with."""
    signed = _digests_by_signature(conversation, SIGNED_AFTER)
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
    """Returns the signature of a block in Anthropic's format. A redacted block has `data` instead."""
    return str(block.get("signature") or block.get("data"))


def _digests_by_signature(conversation: Iterable[Any], metadata_field: str) -> dict[Any, str | None]:
    return {_signature_of(message): (message.get("metadata") or {}).get(metadata_field) for message in conversation}


def _signature_of(message: JsonObject) -> Any:
    """Returns the signature of a reasoning message in the log. The AI SDK keeps a redacted one in the metadata."""
    of_provider = functools.reduce(object_in, ("metadata", "ai-sdk", "providerMetadata", "anthropic"), message)
    return message.get("encryptedValue") or of_provider.get("redactedData")


def _blocks_of(messages: Any) -> Iterator[JsonObject]:
    """Yields the content blocks of all messages, each with the role of its message."""
    for message in objects_in(messages):
        content = message.get("content")
        for block in [{"type": "text", "text": content}] if isinstance(content, str) else objects_in(content):
            yield block | {"role": message.get("role")}


def _with_digests(messages: Any) -> Iterator[tuple[JsonObject, str]]:
    """Yields each block with a running digest of the prompt, which ends at the last block that is not thinking.

    For the blocks text A, thinking B and text C, the digests cover A, again A, and A B C. So a thinking block comes
    with the digest of what precedes it.
    """
    whole = up_to_last_non_thinking = ""
    for block in _blocks_of(messages):
        content = block.get("content")  # only the result of a tool has this field
        sources = [part["source"] for part in objects_in(content) if "source" in part]
        tool_result = [text_of(content), sources, bool(block.get("is_error"))]
        signed_values = [block.get(name) for name in _SIGNED_FIELDS]
        whole = _digest(whole, [*signed_values, *tool_result, block.get("signature"), block.get("data")])
        up_to_last_non_thinking = up_to_last_non_thinking if _is_thinking(block) else whole
        yield block, up_to_last_non_thinking


def _digest(before: str, value: object) -> str:
    plain = json.loads(json.dumps(value), parse_float=_number_of)  # this also joins the halves of surrogate pairs
    text = before + json.dumps(plain, sort_keys=True, ensure_ascii=False, separators=(",", ":"))
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:32]


def _number_of(text: str) -> float:
    """Parses 5.0 as 5, so that the digest equals that of JavaScript."""
    number = float(text)
    return int(number) if number.is_integer() else number
