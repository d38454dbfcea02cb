"""Writes the usage records of a run. Each model call has its own, and so has each further attempt at it.

    {"modelCall": "1-1", "in": "model#1", "pending": [{"model": "m"}]}         The call was sent.
    {"modelCall": "1-1", "in": "model#1", "usage": [{"model": "m", …}]}        It has its final counts.
    {"modelCall": "1-2", "in": "model#2", "usage": [{…}], "partial": true}     It has ended without them.
    {"modelCall": "1-3", "in": "model#3", "usage": []}                         It was free.

The last record of a call counts, and at most one has `usage`. Nobody waits for these records. They go with the run's
next append, which is at the latest the one with the outcome of their step.
"""

import itertools
import threading
from collections.abc import Sequence

from .._api_types import JsonObject
from .._events import step_record
from .._lease._run_writer import RunWriter
from .._records._journal import Journal
from ._entries import Requested, entry_of


class ModelCalls:
    """The model calls of one run on this host. Any thread may call the methods."""

    def __init__(self, writer: RunWriter, journal: Journal) -> None:
        self._writer, self._journal = writer, journal
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()

    def begin(self, step: str | None, requested: Requested, id: str | None = None) -> "ModelCall":
        """Records that a call is sent, in a step or outside all. It needs an `id` only if another host can end it."""
        call = ModelCall(self, id or self._next_id(), step, requested)
        self.write(call.id, step, {"pending": [entry_of(requested, {})]})
        return call

    def add_finished(self, step: str, entry: JsonObject) -> None:
        """Records a call that the program has made and counted itself."""
        self.write(self._next_id(), step, {"usage": [entry]})

    def write(self, id: str, step: str | None, fields: JsonObject) -> None:
        """Writes a record of a call, unless the call has ended."""
        with self._lock:
            if id in self._journal.ended_model_calls:
                return
            if "usage" in fields:
                self._journal.ended_model_calls.add(id)
                self._journal.usage += fields["usage"]
            place = {"in": step} if step else {}
            self._writer.defer(step_record({"modelCall": id, **place, **fields}), also_after_stop=True)

    def _next_id(self) -> str:
        return f"{self._writer.held_run.epoch}-{next(self._numbers)}"


class ModelCall:
    """A call that was sent. Only its first end counts. `_entries.py` describes the reports."""

    def __init__(self, calls: ModelCalls, id: str, step: str | None, requested: Requested) -> None:
        self._calls, self.id, self._step, self._requested = calls, id, step, requested
        self.has_early_counts = False
        """Whether `count_early` has written its record."""

    def count_early(self, reports: Sequence[JsonObject]) -> None:
        """Records the first counts of a reply that goes on, so that they outlast a crash."""
        if self.has_early_counts:
            return
        entries = self._entries_of(reports)
        if any(entry.get("inputTokens") for entry in entries):
            self.has_early_counts = True
            self._calls.write(self.id, self._step, {"pending": entries})

    def end(self, reports: Sequence[JsonObject], *, is_final: bool) -> None:
        """Records the counts of the call. Unless they are final, the provider may have billed more."""
        fields: JsonObject = {"usage": self._entries_of(reports)}
        self._calls.write(self.id, self._step, fields if is_final else fields | {"partial": True})

    def end_as_free(self) -> None:
        """Records that no model has worked on the call."""
        self._calls.write(self.id, self._step, {"usage": []})

    def _entries_of(self, reports: Sequence[JsonObject]) -> list[JsonObject]:
        return [entry_of(self._requested, report) for report in reports or [{}]]
