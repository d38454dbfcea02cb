"""Publishes the text and the reasoning of a model's reply as AG-UI messages, while the reply streams.

One reply can alternate between reasoning, text and calls of the provider's built-in tools. To keep that order in the
transcript, a new text message begins after each reasoning block or built-in tool call.
"""

from collections.abc import Callable, Hashable

from .._api_types import JsonObject
from .._lease._live_message import LiveMessage
from .._step import Attempt

# Anthropic signs a thinking block together with the prompt before it, and rejects the block after any other prompt. Two
# digests in the metadata of a reasoning message let a later run find out whether its prompt is still the same.
SIGNED_AFTER = "runlog.signedAfter"
"""The field of a reasoning message's metadata with the digest of the messages before it."""
SIGNED_WITH = "runlog.signedWith"
"""The field with the digest of the system prompt and the tools."""


class LiveEvents:
    """Writes the messages of an attempt. Without an attempt, it publishes nothing.

    `part` is any value that tells the parts of a reply apart, such as the index of a content block.
    """

    def __init__(self, attempt: Attempt | None = None) -> None:
        self._attempt = attempt
        self._reasoning_messages: dict[Hashable, LiveMessage] = {}
        self._text_part: Hashable = None  # the part to which the current text message belongs
        self._first_id = attempt.text.id if attempt else ""
        # Later messages get the ids "{_first_id}-2", "-3" and so on. The attempt numbers its texts in that way, and
        # this count follows it, so that `next_id` can continue after the last text.
        self._message_count = 1
        self._parts_with_tool_position: set[str] = set()
        self.parents: list[str] = []
        """The ids of the messages that have the calls of built-in tools, in their order."""

    def text(self, delta: object, part: Hashable = None) -> None:
        """Publishes more text. Another part begins a new message."""
        if self._attempt and delta and isinstance(delta, str):
            if part != self._text_part:
                self._text_part = part
                self._next_text(self._attempt)
            self._attempt.text.write(delta)

    def reasoning(self, delta: object, part: Hashable = None) -> None:
        """Publishes more reasoning."""
        if self._attempt and delta and isinstance(delta, str):
            self._reasoning_message(self._attempt, part).write(delta)

    def signature(self, value: str, part: Hashable, digests: Callable[[], JsonObject], *, is_redacted: bool) -> None:
        """Stores the signature that Anthropic needs to accept its thinking in later runs.

        It goes where the server's export for Anthropic reads it. `digests` returns the fields `SIGNED_AFTER` and
        `SIGNED_WITH`. If the thinking is redacted, `value` is its encrypted data.
        """
        if not self._attempt:
            return
        id = self._reasoning_message(self._attempt, part).id
        self._attempt.end_metadata[id] = digests()
        if is_redacted:  # all integrations store redacted thinking in the form of the AI SDK, which the export reads
            self._attempt.end_metadata[id]["ai-sdk"] = {"providerMetadata": {"anthropic": {"redactedData": value}}}
        else:
            event = {"subtype": "message", "entityId": id, "encryptedValue": value}
            self._attempt.events.append({"type": "REASONING_ENCRYPTED_VALUE", **event})

    def reserve_tool_position(self, part: object = None) -> None:
        """Reserves the current text message as the parent of a built-in tool call, once for each `part`.

        The events of the tool call are written later, together with the step record.
        """
        if self._attempt and (part is None or str(part) not in self._parts_with_tool_position):
            self._parts_with_tool_position.add(str(part))
            self._attempt.text.start()
            self.parents.append(self._attempt.text.id)
            self._text_part = object()  # equals no `part`, so later text begins another message

    def next_id(self) -> str:
        """Reserves and returns the id for a further message, which follows all texts so far."""
        self._message_count += 1
        return f"{self._first_id}-{self._message_count}"

    def _next_text(self, attempt: Attempt) -> None:
        if attempt.text.started:
            self._message_count += 1
        # This makes `attempt.text` a new message, if the current one has begun.
        attempt.next_text()

    def _reasoning_message(self, attempt: Attempt, part: Hashable) -> LiveMessage:
        key = (part, len(self.parents))  # reasoning after a built-in tool is a new message
        if key not in self._reasoning_messages:
            self._next_text(attempt)  # what follows must stand after this reasoning
            self._reasoning_messages[key] = attempt.reasoning(len(self._reasoning_messages))
            self._reasoning_messages[key].start()
        return self._reasoning_messages[key]
