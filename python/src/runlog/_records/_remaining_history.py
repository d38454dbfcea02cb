"""Tracks which part of a scope's history a new host has yet to replay.

A scope is the agent, or the function of one step. Say that its history is `call a, result a, call b`, and that the new
host calls `b` first. That entry counts as replayed at once, but stays in the list. It is skipped when it reaches the
front, after `call a` and `result a`.
"""

from collections import deque
from collections.abc import Iterator, Sequence

from ._scope_history import HistoryEntry


class RemainingHistory:
    """A history that shrinks during the replay. `calls`, `cancels` and `results` name the steps still to replay."""

    def __init__(self, entries: Sequence[HistoryEntry]) -> None:
        self._entries = deque(entries)
        self.calls = {entry.name for entry in entries}  # each step with any entry was called
        self.cancels: set[str] = set()
        self.results: set[str] = set()
        self._names_by_kind = {"call": self.calls, "cancel": self.cancels, "result": self.results}
        self._result_before_call: dict[str, str] = {}
        last_result = ""
        for entry in entries:
            if entry.kind == "call":
                self._result_before_call[entry.name] = last_result
            elif entry.kind == "cancel":
                self.cancels.add(entry.name)
            else:
                self.results.add(entry.name)
                last_result = entry.name

    @property
    def front(self) -> HistoryEntry | None:
        """The first entry that was neither skipped nor popped."""
        return self._entries[0] if self._entries else None

    def unreplayed(self) -> Iterator[HistoryEntry]:
        """Yields the entries that this host has yet to replay, in order."""
        return filter(self.is_unreplayed, self._entries)

    def is_unreplayed(self, entry: HistoryEntry) -> bool:
        """Returns whether this host has yet to replay an entry."""
        return entry.name in self._names_by_kind[entry.kind]

    def has_unreplayed_end(self, name: str) -> bool:
        """Returns whether the result or the cancel of a step is still to come."""
        return name in self.results or name in self.cancels

    def is_call_early(self, name: str) -> bool:
        """Returns whether the result that preceded a call on the earlier host is still to come."""
        return self._result_before_call.get(name) in self.results

    def mark_called(self, name: str) -> None:
        """Counts the call of a step as replayed."""
        self.calls.discard(name)

    def mark_cancelled(self, name: str) -> None:
        """Counts the cancel of a step as replayed."""
        self.cancels.discard(name)

    def skip_replayed(self) -> bool:
        """Removes the replayed entries from the front. Returns whether there were any."""
        length_before = len(self._entries)
        while self._entries and not self.is_unreplayed(self._entries[0]):
            self._entries.popleft()
        return len(self._entries) < length_before

    def pop_result(self) -> str:
        """Removes the result at the front, and returns the name of its step."""
        name = self._entries.popleft().name
        self.results.discard(name)
        return name

    def forget(self, name: str) -> None:
        """Counts all entries of a step as replayed."""
        for names in self._names_by_kind.values():
            names.discard(name)

    def drop_calls(self, names: set[str]) -> None:
        """Stops expecting the calls and cancels of some steps.

        Their results stay, because later records give their position by counting the results before them.
        """
        self.calls -= names
        self.cancels -= names
