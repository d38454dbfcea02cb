"""What the code of one scope has done on earlier hosts, in the order in which it did so.

A scope is the agent, or the function of one step.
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
    """How long the host had been in the scope."""


def name_of(record: JsonObject) -> str:
    """Returns the name of the step to which a record belongs, or an empty string."""
    name = record.get("step") or record.get("begin") or record.get("cancelled") or record.get("retry")
    return name if isinstance(name, str) else ""


def scope_of(name: str) -> str:
    """Returns the prefix that all steps in the scope of this one have."""
    return name[: name.rfind("/") + 1]


def entries_of(records: Sequence[TimedRecord]) -> list[HistoryEntry]:
    """Orders the records of a scope. A call or a cancel can be stored after results that the code had not seen yet."""
    names = [name_of(timed.record) for timed in records]
    endings = _endings_of(records, names)
    entries: list[HistoryEntry] = []
    positions: list[int] = []  # of each entry: how many results the code had seen with it
    results = 0
    starts: dict[int, int] = {}  # of each host. Time without a host does not count
    called: set[str] = set()
    # A model call that was once dropped has lost its position. A later host can have made it at any time.
    without_position = {scope_of(names[0]) + name for timed in records for name in timed.record.get("dropped", ())}
    for (record, epoch, time), name in zip(records, names, strict=True):
        milliseconds = time - starts.setdefault(epoch, time)
        if "ms" in record:
            milliseconds = max(record["ms"], milliseconds)
        seconds = milliseconds / 1000
        seen = min(record["seen"], results) if "seen" in record else results
        if name not in called:
            called.add(name)
            entries.append(HistoryEntry("call", name, seconds))
            positions.append(len(records) if name in without_position else seen)
        if endings.get(name) is record:
            if "step" in record:
                results += 1
                seen = results
            entries.append(HistoryEntry("result" if "step" in record else "cancel", name, seconds))
            positions.append(seen)
    return [entries[index] for index in sorted(range(len(entries)), key=positions.__getitem__)]


def _endings_of(records: Sequence[TimedRecord], names: Sequence[str]) -> dict[str, JsonObject]:
    """Returns the result or the cancel of each step. A step that is cancelled during its last append has both."""
    endings: dict[str, JsonObject] = {}
    for (record, _, _), name in zip(records, names, strict=True):
        cancelled = name in endings and "cancelled" in endings[name]
        if "begin" in record:
            if cancelled:  # a host that does not know cancels has run the step again
                del endings[name]
        elif not cancelled and "retry" not in record:
            endings[name] = record
    return endings
