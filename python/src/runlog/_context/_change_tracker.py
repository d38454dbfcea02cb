"""Stores what tools change in a context object, and restores these changes on a new host.

A context object is the mutable state that a framework passes to its tools. A new host skips finished tools, so its
object would lack what they have written. The tracker therefore takes a snapshot before and after each tool, and stores
the difference in the tool's record.

Parallel tools share the object, so a difference can include the writes of another tool that is still running. The
record names these tools. If a crash has cut one of them off, the change may be half done, and the run fails.
"""

import itertools
from collections.abc import Iterator
from contextlib import contextmanager

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import object_in, to_bytes
from .._step import Attempt
from .._steps._execution import Execution
from ._diff_application import apply_changes
from ._row_checks import check_rows
from ._snapshot import Node, snapshot
from ._snapshot_diff import Change, changes_between
from ._values import Unstorable

_MAX_BYTES = 900_000  # beside a large result, an append has room for 1 MiB


class ChangeTracker:
    """Tracks one context object. Its methods run in the event loop of the run.

    The record of a tool that has changed the object gets the field `context`, with these fields:

    - `tool`: the name of the tool.
    - `changes`, or else `lost`: the reason why they could not be stored.
    - `beside`: the attempt number of each other tool that was still running.
    - `lasts`: whether later runs begin with the changes.

    For example, the tools `a` and `b` run in parallel, and the object begins with `x = 0` and `y = 0`:

    1. `a` sets `x = 1`, `b` sets `y = 1`, and `a` ends. Its record sets both values, and has `b` in `beside`.
    2. `b` sets `y = 2`, and ends. It has two old snapshots: from its start, and from the end of `a`. Its record sets
       each value that differs from either one, so `x = 1` and `y = 2`.

    A new host can restore the record of `a` only if that attempt of `b` has a record, too.
    """

    def __init__(self, execution: Execution, context: object) -> None:
        self._execution, self._context = execution, context
        # The *baselines* of each running tool: the snapshot at its start, and one after each change that was stored
        # since. A new host can be in any of these states when it applies the tool's changes.
        self._running: dict[Attempt, list[Node]] = {}
        self._restored: dict[str, JsonObject] = {}  # the field `context` of each restored record, by step name
        self.persists_across_runs = False
        """Whether later runs of the branch begin with the changes. The option `start_with_last_context` sets it."""
        self.has_changed = False
        """Whether a tool's change was recorded or restored. It is then too late for `start_with_last_context`."""

    @contextmanager
    def watching(self, attempt: Attempt, tool: str) -> Iterator[None]:
        """Adds what changes meanwhile to `attempt.record_fields`, also after an exception. Store that record next."""
        self._running[attempt] = [snapshot(self._context)]
        try:
            yield
        finally:
            baselines = self._running.pop(attempt)
            now = snapshot(self._context)
            if described := self._describe(attempt, baselines, now):
                stored = {"tool": tool, **described}
                if self.persists_across_runs:
                    stored["lasts"] = True
                attempt.record_fields["context"] = stored
                self.has_changed = True
                for states in self._running.values():
                    states.append(now)

    def restore(self, record: JsonObject) -> None:
        """Applies the changes in the record of a skipped tool. If that is impossible, the run fails."""
        if not (stored := record.get("context")):
            return
        try:
            self._apply(stored)
            check_rows(self._context, stored["changes"], self._changes_after(record))
        except Exception as error:
            raise self._execution.fail(context_lost(f"tool {stored.get('tool')}", error)) from error
        self._restored[record.get("step", "")] = stored
        self.has_changed = True
        # A later run applies this record before those of the running tools. So their changes must fit this state, too.
        if self.persists_across_runs:
            for states in self._running.values():
                states.append(snapshot(self._context))

    def _describe(self, attempt: Attempt, baselines: list[Node], now: Node) -> JsonObject:
        """Returns the `changes` and `beside` of a tool's record, or `lost`. It is empty if nothing has changed."""
        # A tool that encloses this one does not count as parallel.
        others = {other: states for other, states in self._running.items() if not attempt.is_inside(other)}
        try:
            changes = self._changes_since(baselines, others, now)
        except Unstorable as error:  # the tool has had its effect, so only a host that needs the change fails
            return {"lost": str(error)}
        except Exception as error:
            return {"lost": f"storing it raised {type(error).__name__}"}
        if changes is None:
            return {}
        described: JsonObject = {"changes": changes}
        if others:
            described["beside"] = {other.name: other.step.attempt for other in others}
        return described

    def _changes_since(
        self, baselines: list[Node], others: dict[Attempt, list[Node]], now: Node
    ) -> list[Change] | None:
        """Returns None if nothing has changed. `others` has the snapshots of the tools that run in parallel."""
        changes = changes_between(baselines, now, whole_lists=self.persists_across_runs)
        if not changes:
            return None
        if others:
            # The change can build on what the other tools wrote before this tool began. No record has these writes
            # yet, so compare with their older snapshots too.
            all_baselines = list(dict.fromkeys(itertools.chain(baselines, *others.values())))
            changes = changes_between(all_baselines, now, whole_lists=self.persists_across_runs)
        return check_size(changes)

    def _changes_after(self, record: JsonObject) -> Iterator[Change]:
        """Yields the changes of the tools that have ended after this one."""
        finished = self._execution.journal.finished
        for name in [*itertools.dropwhile(lambda name: name != record.get("step"), finished)][1:]:
            yield from object_in(finished[name], "context").get("changes", ())

    def _apply(self, stored: JsonObject) -> None:
        if "changes" not in stored:
            raise Unstorable(stored.get("lost", "it has an unknown form"))
        beside: dict[str, int] = stored.get("beside", {})
        if not all(self._execution.journal.has_ended(name, attempt) for name, attempt in beside.items()):
            raise Unstorable("a tool that ran at the same time was cut off, and may have made a part of it")
        # The tools in `beside` ended after this tool, but can have been restored before it: only the steps of one scope
        # are replayed in order. So apply their newer changes again.
        later = [self._restored[name] for name in beside if name in self._restored]
        # Sort them by their end. The earlier a tool has ended, the more tools were still running, and are in `beside`.
        later.sort(key=lambda restored: -len(restored.get("beside", ())))
        for tool in (stored, *later):
            apply_changes(self._context, tool["changes"])


def change_tracker_of(execution: Execution, context: object) -> ChangeTracker:
    """Returns the tracker that all tools of a run share for an object."""
    trackers: dict[int, ChangeTracker] = execution.integrations.setdefault(ChangeTracker, {})
    return trackers.setdefault(id(context), ChangeTracker(execution, context))


def check_size(changes: list[Change]) -> list[Change]:
    """Returns changes that fit into a step record, or raises Unstorable."""
    if len(to_bytes(changes)) > _MAX_BYTES:
        raise Unstorable(f"it has more than {_MAX_BYTES} bytes")
    return changes


def context_lost(writer: object, error: Exception, *, subject: str = "the context") -> RunlogError:
    """Returns the error for a stored change that cannot be applied."""
    reason = str(error) if isinstance(error, Unstorable) else "it does not fit the context of this host"
    detail = f"The {writer} has changed {subject}, and this host cannot restore the change: {reason}."
    return RunlogError("context_lost", detail)
