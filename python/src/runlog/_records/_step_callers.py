"""Who has called a step. A `begin` record says so if the step's scope has parallel tasks.

    {"begin": "invoice#2", "task": "bill:1", "values": "0a1b2c3d"}

`task` is a path (see `_runtime/_task_paths.py`), and `values` a digest (see `_runtime/_captured_values.py`).
`"forked": true` says that a task which the caller had started was still running.
"""

from collections.abc import Iterable
from typing import NamedTuple

from .._api_types import JsonObject

SHARED_NAME_ADVICE = (
    "If parallel tasks share the step's name, this host cannot tell whose result is stored. "
    "Name each step after its item."
)


class Caller(NamedTuple):
    """The fields of a `begin` record that identify the call of a step."""

    task: str
    values: str
    forked: bool = False

    def fields(self) -> JsonObject:
        """Returns what the record gets."""
        fields: JsonObject = {"task": self.task, "values": self.values}
        return fields | {"forked": True} if self.forked else fields


class StepCallers:
    """The known callers, by the name of a step without its number, and then by that number."""

    def __init__(self) -> None:
        self.by_name: dict[str, dict[int, Caller]] = {}
        self.unordered: set[str] = set()
        """The names whose steps a host in JavaScript or Go has marked, because it cannot name their callers."""

    def add(self, records: Iterable[JsonObject]) -> None:
        """Adds the callers that some step records have."""
        for record in records:
            if record.get("unordered") and "begin" in record:
                self.unordered.add(record["begin"].rpartition("#")[0])
            if "task" in record and "begin" in record:
                name, _, number = record["begin"].rpartition("#")
                caller = Caller(record["task"], record["values"], bool(record.get("forked")))
                self.by_name.setdefault(name, {})[int(number)] = caller

    def of(self, step: str) -> Caller | None:
        """Returns the caller of a step with this full name."""
        name, _, number = step.rpartition("#")
        return self.by_name[name].get(int(number)) if name in self.by_name else None
