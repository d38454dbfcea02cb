"""Streams a message to the log in deltas, so that readers see it while the model writes it.

The run's writer sends an event of `stream` soon, while one of `defer` waits a moment for the next append. Each piece of
text is also reported to the run's `probe`, with which a crash test can end the host in the middle of a message.
"""

import math
import threading
import time
from collections.abc import Callable
from typing import Literal

from .._api_types import JsonObject
from .._events import WITHDRAWN, of_subagent, with_metadata
from ._append_queue import delta_head
from ._run_writer import RunWriter

_MAX_DELTA_CHARACTERS = 100_000  # with JSON escapes, this is still far below the size of an append
_FAST_TOKEN_TIME = 0.02  # seconds. A piece of text that follows another one sooner waits a moment for further ones


class LiveMessage:
    """A text or reasoning message. It starts with its first delta. Any thread may write to it.

    Its END event is stored together with a step record. So the message of a dead host is still open, and the next host
    withdraws it.
    """

    def __init__(
        self,
        writer: RunWriter,
        id: str,
        role: Literal["assistant", "reasoning"],
        source: str = "",
        *,
        subagent: str | None = None,
    ) -> None:
        """The deltas of all messages with the same `source`, such as a step, keep their order.

        `subagent` is a `subagentRunId`.
        """
        self.id = id
        self.subagent = subagent
        self.started = False
        self._writer, self._role, self._source = writer, role, source or id
        self._type = "TEXT_MESSAGE" if role == "assistant" else "REASONING_MESSAGE"
        # The JSON of each CONTENT event, up to its text. Only `_start` computes it, because most steps have no text.
        self._delta_head = b""
        self._lock = threading.Lock()
        self._has_ended = False
        self._written_at = -math.inf

    def write(self, delta: str) -> None:
        """Streams more text. Text that comes after the end is dropped."""
        if not isinstance(delta, str):
            raise TypeError(f"text must be a str, not {type(delta).__name__}")
        with self._lock:
            if self._has_ended:
                return
            for first in range(0, len(delta), _MAX_DELTA_CHARACTERS):
                self._start(self._writer.stream)
                before, self._written_at = self._written_at, time.monotonic()
                is_fast = self._written_at - before < _FAST_TOKEN_TIME
                text = delta[first : first + _MAX_DELTA_CHARACTERS]
                self._writer.stream_delta(self._source, self._delta_head, text, may_wait=is_fast)
                self._writer.held_run.probe.wrote(self.id)

    def write_whole(self, text: str) -> None:
        """Writes a text that is complete. Its events wait for the append with its END, so they cost no request."""
        with self._lock:
            for first in range(0, len(text), _MAX_DELTA_CHARACTERS):
                self._start(self._writer.defer)
                delta = text[first : first + _MAX_DELTA_CHARACTERS]
                self._writer.defer({"type": f"{self._type}_CONTENT", "messageId": self.id, "delta": delta})
                self._writer.held_run.probe.wrote(self.id)

    def start(self) -> None:
        """Gives the message its position in the transcript, also if no text follows."""
        with self._lock:
            if not self._has_ended:
                self._start(self._writer.stream)

    def end(self, metadata: JsonObject | None = None) -> list[JsonObject]:
        """Returns the END event for the caller to store, if the message has started."""
        with self._lock:
            self._has_ended = True
        return [with_metadata({"type": f"{self._type}_END", "messageId": self.id}, metadata)] if self.started else []

    def end_after_stop(self, metadata: JsonObject | None = None) -> None:
        """Ends the message of a run that was cancelled, and starts it first if necessary."""
        with self._lock:
            if self._has_ended:
                return
            self._start(self._writer.add_after_stop)
        for event in self.end(metadata):
            self._writer.add_after_stop(event)

    def withdraw(self) -> None:
        """Removes the message from the transcript, without waiting for a step record."""
        for event in self.end(WITHDRAWN):
            self._writer.stream(event)

    def _start(self, append: Callable[[JsonObject], None]) -> None:
        if not self.started:
            self.started = True
            self._delta_head = delta_head(f"{self._type}_CONTENT", self.id)
            start = {"type": f"{self._type}_START", "messageId": self.id, "role": self._role}
            append(of_subagent(start, self.subagent))
