"""Turns the step records of one scope into its history: the calls, cancels and results, as the code saw them.

A scope is the agent, or the function of one step. A new host replays this history (see `_replay_order.py`).

The order of the log is not always the order that the code saw: a call can be stored after a result that the code had
not received yet. Such a record has the field `seen`, the number of results that the code had received by then.
"""

from collections.abc import Sequence
from typing import Literal, NamedTuple

from .._api_types import JsonObject


class TimedRecord(NamedTuple):
    """The content of a step record, with the epoch and the millisecond in which it was stored.

    Both are 0 for a record from another run.
    """

    record: JsonObject
    epoch: int = 0
    time: int = 0


class HistoryEntry(NamedTuple):
    """The code has called a step, has cancelled it, or has got its result."""

    kind: Literal["call", "cancel", "result"]
    name: str
    seconds: float
    """How long the earlier host had been in the scope. A new host gets at least as long to repeat the entry."""


def name_of(record: JsonObject) -> str:
    """Returns the name of the step to which a record belongs, or an empty string."""
    name = record.get("step") or record.get("begin") or record.get("cancelled") or record.get("retry")
    return name if isinstance(name, str) else ""


def scope_of(name: str) -> str:
    """Returns the scope prefix of a step's name: "outer#1/" for "outer#1/inner#2", and "" for a step of the agent."""
    return name[: name.rfind("/") + 1]


def entries_of(records: Sequence[TimedRecord]) -> list[HistoryEntry]:
    """Returns the history of a scope. It lists the entries in log order, and then sorts them by the results seen.

    For example, the code has called `b` before it got the result of `a`, but the log has the opposite order:

        record               entry       sort key
        begin a              call a      0
        step a               result a    1
        begin b, seen: 0     call b      0
        step b               result b    2

    The sort is stable, so the history is `call a, call b, result a, result b`.
    """
    names = [name_of(timed.record) for timed in records]
    endings = _endings_of(records, names)
    entries: list[HistoryEntry] = []
    positions: list[int] = []  # the sort key of each entry: the number of results seen
    result_count = 0
    host_starts: dict[int, int] = {}  # by epoch: the time of each host's first record
    called: set[str] = set()
    # A host can have dropped a model call after a change of the prompt (see `_dropped_model_calls.py`). A later host
    # can have made that call at any time, so it sorts last.
    without_position = {scope_of(names[0]) + name for timed in records for name in timed.record.get("dropped", ())}
    for (record, epoch, time), name in zip(records, names, strict=True):
        # How long the record's host had been in the scope. The field `ms` also includes the time of its replay.
        milliseconds = time - host_starts.setdefault(epoch, time)
        if "ms" in record:
            milliseconds = max(record["ms"], milliseconds)
        seconds = milliseconds / 1000
        seen = min(record["seen"], result_count) if "seen" in record else result_count
        # The first record of a step stands for its call.
        if name not in called:
            called.add(name)
            entries.append(HistoryEntry("call", name, seconds))
            positions.append(len(records) if name in without_position else seen)
        # The record that has ended the step stands for its result (`step`) or its cancel.
        if endings.get(name) is record:
            if "step" in record:
                result_count += 1
                seen = result_count
            entries.append(HistoryEntry("result" if "step" in record else "cancel", name, seconds))
            positions.append(seen)
    return [entries[index] for index in sorted(range(len(entries)), key=positions.__getitem__)]


def _endings_of(records: Sequence[TimedRecord], names: Sequence[str]) -> dict[str, JsonObject]:
    """Returns the record that has ended each step: its result or its cancel.

    A step that is cancelled while its result is being stored has both records. Then the cancel counts.
    """
    endings: dict[str, JsonObject] = {}
    for (record, _, _), name in zip(records, names, strict=True):
        cancelled = name in endings and "cancelled" in endings[name]
        if "begin" in record:
            if cancelled:  # a host that does not know cancels has run the step again
                del endings[name]
        elif not cancelled and "retry" not in record:
            endings[name] = record
    return endings
