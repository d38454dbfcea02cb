"""Tracks which part of a scope's history a new host has yet to replay.

A scope is the agent, or the function of one step. Its history lists the calls, cancels and results of its steps on the
earlier hosts. The code can repeat a call or a cancel earlier than the history says. Such an entry counts as replayed
at once, and is skipped when it reaches the front.
"""

from collections import deque
from collections.abc import Iterator, Sequence

from ._scope_history import HistoryEntry


class RemainingHistory:
    """A history that shrinks during the replay.

    `calls`, `cancels` and `results` name the steps of unreplayed entries. When the code repeats a call or a cancel, the
    user of this class, such as `ReplayOrder`, removes the name from `calls` or `cancels` itself.
    """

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

        Their results stay. Later records give their position in the history as a number of results (`seen`), which
        includes these.
        """
        self.calls -= names
        self.cancels -= names
