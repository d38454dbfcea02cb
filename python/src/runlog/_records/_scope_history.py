"""Turns the step records of one scope into its history: the calls, cancels and results, as the code saw them.

A scope is the agent, or the function of one step. A new host replays this history (see `_replay_order.py`).

One field of a record says what has happened, and holds the step's name: `begin` (it has started), `step` (it has a
result), `cancelled` (the code has cancelled it), or `retry` (an attempt has failed, and another one follows).

The order of the log is not always the order that the code saw: a call can be stored after a result that the code had
not received yet. Such a record has the field `seen`, the number of results that the code had received by then.
"""

from collections.abc import Iterator, Sequence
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


class _UnsortedEntry(NamedTuple):
    sort_key: int
    """The number of results that the code had seen."""
    entry: HistoryEntry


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
    dropped_calls = _dropped_calls_in(records)
    entries: list[_UnsortedEntry] = []
    called: set[str] = set()
    result_count = 0
    for timed, name, seconds in zip(records, names, _seconds_in_scope(records), strict=True):
        record = timed.record
        seen = min(record.get("seen", result_count), result_count)
        if name not in called:  # the first record of a step stands for its call
            called.add(name)
            # A later host can have made a dropped call at any time, so it sorts last.
            sort_key = len(records) if name in dropped_calls else seen
            entries.append(_UnsortedEntry(sort_key, HistoryEntry("call", name, seconds)))
        if endings.get(name) is not record:
            continue
        if "step" in record:
            result_count += 1
            entries.append(_UnsortedEntry(result_count, HistoryEntry("result", name, seconds)))
        else:  # the record is a cancel
            entries.append(_UnsortedEntry(seen, HistoryEntry("cancel", name, seconds)))
    entries.sort(key=lambda unsorted: unsorted.sort_key)
    return [unsorted.entry for unsorted in entries]


def _dropped_calls_in(records: Sequence[TimedRecord]) -> set[str]:
    """Returns the model calls that a host has left out after a change of the prompt (see `_dropped_model_calls.py`)."""
    prefix = scope_of(name_of(records[0].record)) if records else ""
    return {prefix + name for timed in records for name in timed.record.get("dropped", ())}


def _seconds_in_scope(records: Sequence[TimedRecord]) -> Iterator[float]:
    """Yields for each record how long its host had been in the scope."""
    first_time_by_epoch: dict[int, int] = {}
    for record, epoch, time in records:
        milliseconds = time - first_time_by_epoch.setdefault(epoch, time)
        if "ms" in record:  # this also includes the time of the host's replay
            milliseconds = max(record["ms"], milliseconds)
        yield milliseconds / 1000


def _endings_of(records: Sequence[TimedRecord], names: Sequence[str]) -> dict[str, JsonObject]:
    """Returns the record that has ended each step: its result or its cancel.

    A step that is cancelled while its result is being stored has both records. Then the cancel counts.
    """
    endings: dict[str, JsonObject] = {}
    for (record, _, _), name in zip(records, names, strict=True):
        cancelled = name in endings and "cancelled" in endings[name]
        if "begin" in record:
            if cancelled:  # an old run can have a `begin` after the cancel record: the step has run again
                del endings[name]
        elif not cancelled and "retry" not in record:
            endings[name] = record
    return endings
