"""What readers see of an answer."""

from collections.abc import Hashable

from .._holding._live_message import LiveMessage
from .._step import Attempt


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

    def signature(self, value: str, part: Hashable) -> None:
        """Keeps the signature of Anthropic's thinking, which the model needs in later runs."""
        if self._attempt:
            event = {"subtype": "message", "entityId": self._thought(self._attempt, part).id, "encryptedValue": value}
            self._attempt.events.append({"type": "REASONING_ENCRYPTED_VALUE", **event})

    def redacted(self, data: str, part: Hashable) -> None:
        """Keeps Anthropic's redacted thinking, in the form that the export for Anthropic reads."""
        if self._attempt:
            metadata = {"ai-sdk": {"providerMetadata": {"anthropic": {"redactedData": data}}}}
            self._attempt.end_metadata[self._thought(self._attempt, part).id] = metadata

    def _thought(self, attempt: Attempt, part: Hashable) -> LiveMessage:
        if part not in self._thoughts:
            attempt.next_text()  # what follows must stand after this reasoning
            self._thoughts[part] = attempt.reasoning(len(self._thoughts))
            self._thoughts[part].start()
        return self._thoughts[part]
