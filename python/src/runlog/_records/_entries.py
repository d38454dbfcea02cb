"""What the code of one scope has done on earlier hosts, in the order in which it did so.

A scope is the agent, or the function of one step.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Literal, NamedTuple

from .._events import Json


class Timed(NamedTuple):
    """The content of a step record, and when it was stored."""

    record: Json
    epoch: int = 0
    milliseconds: int = 0


class Entry(NamedTuple):
    """The code has called a step, has cancelled it, or has got its result."""

    kind: Literal["call", "cancel", "result"]
    name: str
    seconds: float
    """How long the host had been in the scope."""


def name_of(record: Json) -> str:
    """Returns the name of the step to which a record belongs, or an empty string."""
    name = record.get("step", record.get("begin", record.get("cancelled", record.get("retry"))))
    return name if isinstance(name, str) else ""


def scope_of(name: str) -> str:
    """Returns the prefix that all steps in the scope of this one have."""
    return name[: name.rfind("/") + 1]


def entries_of(records: Sequence[Timed]) -> list[Entry]:
    """Orders the records of a scope. A call or a cancel can be stored after results that the code had not seen yet."""
    endings = _endings_of(records)
    results: list[Entry] = []
    before: defaultdict[int, list[Entry]] = defaultdict(list)  # by the number of results that the code had seen
    starts: dict[int, int] = {}  # of each host. Time without a host does not count
    called: set[str] = set()
    for record, epoch, milliseconds in records:
        name = name_of(record)
        seconds = max(record.get("ms", 0), milliseconds - starts.setdefault(epoch, milliseconds)) / 1000
        seen = min(record.get("seen", len(results)), len(results))
        if name not in called:
            called.add(name)
            before[seen].append(Entry("call", name, seconds))
        if endings.get(name) is record:
            if "step" in record:
                results.append(Entry("result", name, seconds))
            else:
                before[seen].append(Entry("cancel", name, seconds))
    return [entry for n, result in enumerate(results) for entry in (*before[n], result)] + before[len(results)]


def _endings_of(records: Sequence[Timed]) -> dict[str, Json]:
    """Returns the result or the cancel of each step. A step that is cancelled during its last append has both."""
    endings: dict[str, Json] = {}
    for record, _, _ in records:
        name = name_of(record)
        cancelled = "cancelled" in endings.get(name, ())
        if "begin" in record:
            if cancelled:  # a host that does not know cancels has run the step again
                del endings[name]
        elif not cancelled and "retry" not in record:
            endings[name] = record
    return endings
