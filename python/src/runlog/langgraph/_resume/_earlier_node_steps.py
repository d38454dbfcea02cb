"""Indexes the steps that the nodes and tools of a graph have called in earlier runs.

A node keeps its namespace after an interrupt, so its steps keep their names. A tool does not: its step `tool:c1#1` can
have another number in each run, and a model can reuse the id. So the steps inside a tool are indexed without that part.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from ..._api_types import JsonObject, ThreadRecord
from ..._cluster._step_record_reads import record_content
from ..._events import dicts_in
from ..._records._scope_history import name_of, scope_of


@dataclass
class NodeStep:
    """What one run has stored of one step."""

    run_id: str
    name: str
    begin: JsonObject = field(default_factory=dict)
    """The fields of its `begin` records."""
    outcome: ThreadRecord | None = None

    @property
    def fields(self) -> JsonObject:
        """The fields of all its records."""
        return self.begin | (record_content(self.outcome) if self.outcome else {})


class EarlierNodeSteps:
    """Each method takes the name of a step of this run, and returns steps of all other calls and runs that have it."""

    def __init__(self, records: Iterable[ThreadRecord]) -> None:
        steps: dict[tuple[str, str], NodeStep] = {}
        for stored in records:
            record = record_content(stored)
            step = steps.setdefault((stored["runId"], name_of(record)), NodeStep(stored["runId"], name_of(record)))
            if "begin" in record:
                step.begin |= record
                if "error" in step.fields:  # the next attempt of the node has repeated the step
                    step.outcome = None
            else:
                step.outcome = stored
        self._by_name: defaultdict[str, list[NodeStep]] = defaultdict(list)
        self._by_name_without_number: defaultdict[str, list[NodeStep]] = defaultdict(list)
        self._by_scope: defaultdict[str, list[NodeStep]] = defaultdict(list)
        for step in steps.values():
            name = lasting_name(step.name)
            self._by_name[name].append(step)
            self._by_name_without_number[name.rpartition("#")[0]].append(step)
            self._by_scope[scope_of(name)].append(step)

    def named(self, name: str) -> list[NodeStep]:
        """Returns the steps with this name, the oldest first."""
        return self._by_name.get(lasting_name(name), [])

    def with_any_number(self, name: str) -> list[NodeStep]:
        """Like `named`, for a name without its number."""
        return self._by_name_without_number.get(lasting_name(name), [])

    def beside(self, name: str) -> list[NodeStep]:
        """Returns the steps in the scope of this one."""
        return self._by_scope.get(scope_of(lasting_name(name)), [])


def ids_of_taken_messages(records: Iterable[ThreadRecord]) -> set[str]:
    """Returns the ids of the messages that the program's inbox steps have taken. Their values are lists of inputs."""
    outcomes = (record for record in map(record_content, records) if "/%steer" not in name_of(record))
    inputs = (input for record in outcomes if "tookMs" not in record for input in dicts_in(record.get("value")))
    return {str(message.get("id")) for input in inputs for message in dicts_in(input.get("messages"))}


def lasting_name(name: str) -> str:
    """Returns the part of a step's name that is the same in each run."""
    return name.partition("/")[2] if name.startswith("tool:") else name
