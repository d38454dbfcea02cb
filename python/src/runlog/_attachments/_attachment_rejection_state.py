"""What the model calls of earlier runs have shown about one attachment of a conversation.

A provider that cannot read an attachment rejects the whole prompt, often without saying why. Such a rejection *counts
against* the attachments that are its most likely cause. After enough of them, an attachment gets a `rejection`, and a
placeholder replaces it in the next prompt. That guess can be wrong. So unless it is certain, the attachment is later
sent once more, as its *last try*.

`_rejected_attachment_detection.py` has the rules, and fills in this state run by run.
"""

import re
from dataclasses import dataclass

from .._api_types import JsonObject
from .._events import object_in


@dataclass
class Rejection:
    """Why and when an attachment was replaced by a placeholder."""

    reason: str
    """The text of the provider's error, without numbers and ids."""
    turn: int
    """The index of the user message whose run was rejected."""
    is_final: bool
    """Whether the placeholder stays for good. Otherwise the attachment gets a last try."""
    successes: int = 0
    """How many runs have succeeded with the placeholder."""


@dataclass(eq=False)
class Attachment:
    """An attachment of the conversation. "The model" is the one for which the next prompt is built."""

    index: int
    """The index of its message in the conversation."""
    part: JsonObject
    """Its content part in that message."""
    name: str
    """A digest of its content."""
    sent_as: str = ""
    """Its name in the last prompt. That differs from `name` if a host has converted the file."""
    failures: int = 0
    """How many rejected prompts count against it."""
    has_succeeded_with_any_model: bool = False
    """Whether a prompt with it has succeeded, also with another model."""
    has_succeeded_with_model: bool = False
    """Whether a prompt with it has succeeded with the model."""
    is_accepted: bool = False
    """Whether a run has succeeded with it, and had no rejection that counts against it. It is then less suspect."""
    is_last_try: bool = False
    """Whether it is back after a rejection. The next rejection is then final."""
    was_rejected: bool = False
    """Whether it has ever had a `rejection`."""
    rejection: Rejection | None = None

    @property
    def link(self) -> str:
        """Its URL or its id at the provider. It is empty for data."""
        source = object_in(self.part, "source")
        link = str(source.get("value") or "") if source.get("type") != "data" else ""
        return re.sub(r"^.*\bfiles/(?=\w{10})", "", link)  # Gemini quotes only the id

    def is_quoted_in(self, error_text: str) -> bool:
        """Returns whether an error contains its link."""
        if not self.link:
            return False
        # If a letter or a digit follows, the error has a longer link.
        _, *texts_after_link = error_text.split(self.link)
        return any(not re.match(r"\w", rest, re.A) for rest in texts_after_link)

    def reject(self, reason: str, turn: int, *, is_certain: bool) -> None:
        """Makes a placeholder replace the attachment."""
        self.rejection = Rejection(reason, turn, is_final=self.is_last_try or is_certain)
        self.was_rejected = True

    def give_last_try(self) -> None:
        """Takes the placeholder back until the next rejection."""
        self.rejection = None
        self.is_last_try = True

    def clear_suspicion(self) -> None:
        """Takes the placeholder back, and forgets the rejections that count against it."""
        self.rejection = None
        self.is_last_try = False
        self.failures = 0
