"""Tracks the finished texts that must be withdrawn from the transcript if their run fails or is cancelled."""

from collections.abc import Sequence

from .._api_types import JsonObject
from .._events import WITHDRAWN, withdrawal_events
from ._run_writer import RunWriter


class ProvisionalTexts:
    """The ids of these texts.

    Only the end of the run decides about them, because the agent can catch the exception of a framework.
    """

    def __init__(self, writer: RunWriter) -> None:
        self.ids: set[str] = set()
        self._writer = writer

    def forget_withdrawn(self, events: Sequence[JsonObject]) -> None:
        """Forgets the texts that an append has withdrawn."""
        if self.ids:
            self.ids -= {event.get("messageId") for event in events if event.get("metadata") == WITHDRAWN}

    def withdraw(self) -> None:
        """Withdraws all texts, with a START and an END event for each.

        Each event is an append of its own. A stop can leave a text open, and the log then rejects only its START.
        """
        while self.ids:
            for event in withdrawal_events(self.ids.pop()):
                self._writer.add_after_stop(event)
