"""Records the messages that readers do not see yet, such as drafts and the replies of calls with the tag `nostream`.

Readers get such a message when a node puts it into the chat. That can happen on another host or in a later run. So the
step records list the hidden messages, as hashes of their content. Ids would not work, because a message can lack one.
"""

import hashlib
import json
from collections.abc import Iterable

from ._messages_to_ag_ui import VisibleMessage


class HiddenMessages:
    """The hidden messages of a branch. Any thread may add to them."""

    def __init__(self) -> None:
        self._digests: set[str] = set()
        self._unstored: list[str] = []

    def __bool__(self) -> bool:
        return bool(self._digests)

    def __contains__(self, message: VisibleMessage) -> bool:
        return bool(self) and not self._digests.isdisjoint(_digests_of(message))

    def add(self, message: VisibleMessage) -> None:
        """Hides a message."""
        new = [digest for digest in _digests_of(message) if digest not in self._digests]
        self._digests.update(new)
        self._unstored += new

    def read(self, digests: Iterable[str]) -> None:
        """Adds the digests of a stored record."""
        self._digests.update(digests)

    def digests(self) -> list[str]:
        """Returns all digests, for a whole state."""
        return [*self._digests]

    def take_unstored(self) -> list[str]:
        """Returns the new digests, for the next step record. It pops them one by one, as other threads may add more."""
        return [self._unstored.pop(0) for _ in range(len(self._unstored))]


def _digests_of(message: VisibleMessage) -> list[str]:
    """Returns a digest for each tool call of a message, or one for the whole message if it has no calls.

    So if a node copies a hidden tool call into a message with another text, that message is recognized, too.
    """
    return [hashlib.sha256(json.dumps(part).encode()).hexdigest()[:16] for part in message.calls or [message]]
