"""Finds the changes of one context object, and the nodes and tools that may have made them.

Checkpoints lack LangGraph's runtime context, so its changes are stored as JSON *entries*. They are found by comparing
snapshots, which do not tell who has written. For example, the nodes `a` and `b` run in parallel, and one of them
changes the object:

    a ends   {"by": "node a", "beside": ["node b"], "changes": [...]}
    b ends   {"by": "node b", "beside": [], "changes": []}

With both entries, a new host can restore the object. With only the first, the run fails: `b` would run again, and might
write a second time. The run also fails at an entry with `"lost": REASON`, whose changes could not be stored.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from ..._api_types import JsonObject
from ..._context._change_tracker import context_lost
from ..._context._diff_application import apply_changes
from ..._context._row_checks import check_rows
from ..._context._snapshot import snapshot
from ..._context._snapshot_diff import changes_between
from ..._context._values import Unstorable
from ..._steps._execution import Execution


@dataclass(eq=False)
class Work:
    """One execution of a node or of a tool."""

    title: str
    outer: "list[Work]"
    """The nodes and tools inside which it runs."""
    call_id: str | None = None

    def unrelated_in(self, works: "set[Work]") -> "set[Work]":
        """Returns those of `works` that are neither this work nor inside it."""
        return {work for work in works if work is not self and self not in work.outer}


@dataclass
class ContextWatch:
    context: object
    outer: list[Work]
    """The nodes and tools around the graph that has got the object."""
    writers: set[Work] = field(default_factory=set)
    """The nodes and tools that may have written, and have no entry yet."""

    def __post_init__(self) -> None:
        self._newest = snapshot(self.context)
        self._at_last_entry = self._newest

    def check_for_changes(self, running: set[Work]) -> None:
        """Takes a snapshot. If the context has changed since the last one, all of `running` may have written."""
        before, self._newest = self._newest, snapshot(self.context)
        try:
            changed = bool(changes_between([before], self._newest))
        except Exception:  # the snapshots cannot be compared. The next entry reports that
            changed = True
        if changed:
            self.writers |= running

    def take_entry(self, finished: Work) -> JsonObject | None:
        """Returns the changes since the last entry, if `finished` or work inside it may have written."""
        others = finished.unrelated_in(self.writers)
        if others == self.writers:
            return None
        self.writers = others
        entry: JsonObject = {"by": finished.title, "beside": sorted(other.title for other in others)}
        before, self._at_last_entry = self._at_last_entry, self._newest
        try:
            entry["changes"] = changes_between([before], self._newest)
        except Exception as error:  # the effects have happened, so this host goes on
            entry["lost"] = str(error) if isinstance(error, Unstorable) else f"it raised {type(error).__name__}"
        return entry


def apply_entries(execution: Execution, context: object, entries: Iterable[JsonObject]) -> None:
    """Makes the stored changes again. If that is impossible, the run fails."""
    last_change: JsonObject = {}  # the last entry that has changed something. An error names its node or tool
    try:
        stored = [*entries]
        for index, entry in enumerate(stored):
            is_empty = entry.get("changes") == []  # like the entry of `b`, it only updates who else may have written
            last_change = (last_change | {"beside": entry["beside"]}) if is_empty else entry
            if "lost" in entry:
                raise Unstorable(entry["lost"])
            apply_changes(context, entry["changes"])
            later = (change for one in stored[index + 1 :] for change in one.get("changes", ()))
            check_rows(context, entry["changes"], later)
        if beside := last_change.get("beside"):
            raise Unstorable(f"the {beside[0]} ran at the same time, was cut off, and may have made a part of it")
    except Exception as error:
        raise execution.fail(context_lost(last_change.get("by"), error)) from error
