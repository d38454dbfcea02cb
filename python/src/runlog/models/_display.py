"""What readers see of an answer."""

from collections.abc import Callable, Hashable

from .._events import Json
from .._holding._live_message import LiveMessage
from .._step import Attempt

SIGNED_AFTER = "runlog.signedAfter"
"""The member of a reasoning message's metadata with the digest of the messages before it."""
SIGNED_WITH = "runlog.signedWith"
"""The same for the digest of the system prompt and the tools."""


class Display:
    """Writes the messages of an attempt. Without one, it shows nothing. `part` tells the parts of an answer apart."""

    def __init__(self, attempt: Attempt | None = None) -> None:
        self._attempt = attempt
        self._thoughts: dict[Hashable, LiveMessage] = {}
        self._text_part: Hashable = None

    def text(self, delta: object, part: Hashable = None) -> None:
        """Shows more text. Another part begins a new message."""
        if self._attempt and delta and isinstance(delta, str):
            if part != self._text_part:
                self._text_part = part
                self._attempt.next_text()
            self._attempt.text.write(delta)

    def reasoning(self, delta: object, part: Hashable = None) -> None:
        """Shows more reasoning."""
        if self._attempt and delta and isinstance(delta, str):
            self._thought(self._attempt, part).write(delta)

    def signature(self, value: str, part: Hashable, digests: Callable[[], Json], *, is_redacted: bool) -> None:
        """Keeps what Anthropic needs to accept its thinking in later runs, where the export for Anthropic looks."""
        if not self._attempt:
            return
        id = self._thought(self._attempt, part).id
        self._attempt.end_metadata[id] = digests()
        if is_redacted:
            self._attempt.end_metadata[id]["ai-sdk"] = {"providerMetadata": {"anthropic": {"redactedData": value}}}
        else:
            event = {"subtype": "message", "entityId": id, "encryptedValue": value}
            self._attempt.events.append({"type": "REASONING_ENCRYPTED_VALUE", **event})

    def _thought(self, attempt: Attempt, part: Hashable) -> LiveMessage:
        if part not in self._thoughts:
            attempt.next_text()  # what follows must stand after this reasoning
            self._thoughts[part] = attempt.reasoning(len(self._thoughts))
            self._thoughts[part].start()
        return self._thoughts[part]
