"""Tracks the finished texts that must be withdrawn from the transcript if their run fails or is cancelled.

Readers see a model's reply while it streams. A framework such as LangGraph saves the reply only later, and may fail
before that. Until then the text is provisional. To withdraw a text is to append events that remove it from the
transcript.
"""

from collections.abc import Sequence

from .._api_types import JsonObject
from .._events import WITHDRAWN, withdrawal_events
from ._run_writer import RunWriter


class ProvisionalTexts:
    """The message ids of the provisional texts of a run. Adapters add and remove them.

    An exception of the framework does not withdraw them, because the agent can catch it. Only the end of the run does.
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

        Each event is an append of its own. If a stop has left a text open, the log rejects a second START, but still
        stores the END that withdraws the text.
        """
        while self.ids:
            for event in withdrawal_events(self.ids.pop()):
                self._writer.add_after_stop(event)
