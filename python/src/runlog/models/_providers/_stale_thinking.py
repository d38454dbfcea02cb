"""Leaves out the thinking blocks that Anthropic would reject.

Anthropic signs each thinking block together with everything before it in the prompt. In run 1, the system prompt says
"Today is Monday", and the model thinks. In run 2, it says "Today is Tuesday". With the thinking of run 1, this request
would be rejected, and so would each later run of the thread.

So each reasoning message in the log has two digests in its metadata:
- SIGNED_WITH covers the *setup*: the system prompt and the tools. `EarlierThinking` checks it for each request.
- SIGNED_AFTER covers the messages before it. They can differ if a library has sent a tool's error in another form than
  the conversation stores. A prompt that is built from the log loses all its thinking unless `is_as_signed` is true.
"""

import functools
from collections.abc import Callable, Iterable
from typing import Any

from ..._api_types import JsonObject
from ..._events import object_in
from ..._steps._execution import Execution
from .._live_events import SIGNED_AFTER, SIGNED_WITH
from ._provider_json import objects_in
from ._thinking_digests import blocks_of, blocks_with_digests, is_thinking, setup_digest_of

_STALE = "stale"  # instead of the digest of a setup. It equals no digest, so it matches no request


class EarlierThinking:
    """Tracks the setup with which each thinking block of an earlier run or an earlier host was signed."""

    def __init__(self, _: Execution) -> None:
        """`Execution.singleton` creates one for each run, and passes the execution, which is not needed here."""
        self._setup_by_signature: dict[Any, str | None] = {}  # None if the setup is unknown

    def expect(self, conversation: Iterable[Any]) -> None:
        """Records the setups of the thinking in the conversation before the run, which later requests will contain."""
        self._setup_by_signature |= _digests_by_signature(conversation, SIGNED_WITH)

    def mark_stale(self, stored: JsonObject) -> None:
        """Marks the thinking of a replayed reply as stale, because the setup has changed since it was stored."""
        # The signature is in the `content` of a plain reply. In a stream, it is in a block's start or in its deltas.
        parts = [*stored.get("body", {}).get("content", ())]
        for frame in stored.get("frames", ()):
            parts += [frame.get("content_block"), *frame.get("deltas", ())]
        self._setup_by_signature |= dict.fromkeys(map(_signature_in, objects_in(parts)), _STALE)

    def without_stale(self, request: JsonObject) -> JsonObject | None:
        """Returns a copy of a request without its stale thinking, or None if it has none."""
        blocks = filter(self._is_tracked, blocks_of(request.get("messages")))
        known_setups = {self._setup_by_signature[_signature_in(block)] for block in blocks} - {None}
        if not known_setups or known_setups == {setup_digest_of(request)}:
            return None
        # A signature also covers the thinking before it, so remove all tracked blocks, even if only one is stale.
        return request | {"messages": without_thinking(objects_in(request["messages"]), self._is_tracked)}

    def _is_tracked(self, block: JsonObject) -> bool:
        return is_thinking(block) and _signature_in(block) in self._setup_by_signature


def is_as_signed(messages: list[JsonObject], conversation: Iterable[Any]) -> bool:
    """Returns whether each thinking block of a prompt still follows the messages that it was signed with."""
    signed_digests = _digests_by_signature(conversation, SIGNED_AFTER)
    for block, digest in blocks_with_digests(messages):
        if is_thinking(block):
            signed_digest = signed_digests.get(_signature_in(block))
            if signed_digest is not None and signed_digest != digest:
                return False
    return True


def without_thinking(
    messages: list[JsonObject], is_unwanted: Callable[[JsonObject], bool] = is_thinking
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
