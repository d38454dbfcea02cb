"""Finds the tool calls that failed runs have started since an interrupt, and what became of them.

A run resumes an interrupt, starts tools, and fails. A person can then decide on the interrupt again. If the decision
changes, the graph's state is *rolled back* to the interrupt. The next run must know which tools have begun. Each such
call either runs again with the same idempotency key, or only gives the graph its old outcome. This module reads these
facts from the *changes* after the interrupt. A change is a step record, with the operations on the state that it has.

A tool's step is named `tool:CALL_ID#N`, and a step inside it `tool:CALL_ID#N/INNER`. A *call key* identifies a tool
call in the graph's state: `NAMESPACE CALL_ID CHECKSUM COUNT`.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, cast
from urllib.parse import unquote

from .._api_types import JsonObject
from .._records._scope_history import name_of
from .._tool_call_ids import logged_id
from ._decision_consent import Decisions
from ._message_lookup import call_ids_in, field_of, messages_in
from ._private_api import ERROR
from ._record_format import StoredValue
from ._state_rollback_history import Change
from ._tool_rerun_rules import StartedCall

# The fields of a step record that are left out of `StartedCall.records`. They concern the graph's state or the run that
# has stored the record, and not the attempt itself.
_GRAPH_FIELDS = ("graph", "after", "call", "usage", "firstRunId", "withheld")


class StartedCalls:
    """Reads the changes after an interrupt in their order, because models reuse the ids of calls.

    The result is two collections of calls that have begun. `before_interrupt` selects them by when the model has made
    them, and `open` by whether they still lack a result. A call can be in both.

    For example, the model makes the call `c1`, and the graph pauses for an approval. After that, `c1` runs and returns.
    The model then makes `c2`, which begins, and the run fails. Now `before_interrupt` has `c1` with its result, and
    `open` has `c2`. A rollback needs the first collection, and a run that continues needs the second.
    """

    def __init__(
        self, effects: Mapping[str, JsonObject], values_at_interrupt: Iterable[Any], load: Callable[[StoredValue], Any]
    ) -> None:
        """Begins with the state at the interrupt.

        `effects` has the calls that had begun before an earlier rollback: it maps the id of each to the stored fields
        of its `StartedCall`. `values_at_interrupt` are the values of the graph's channels. `load` decodes a value.
        """
        self.before_interrupt: dict[str, StartedCall] = {}
        """The calls that the model had made before the interrupt, by their ids."""
        self.open: dict[str, StartedCall] = {}
        """The newest call for each id, unless the graph has got its result."""
        self._load = load
        # The ids of the messages that were seen already. A node can write an old message again.
        self._known_ids = {field_of(message, "id") for message in messages_in([*values_at_interrupt])} - {None}
        self._made_since_interrupt: set[str] = set()  # the ids of the calls that the model has made since the interrupt
        self._running: set[str] = set()  # the ids of the calls that have begun an attempt since the last rollback
        self._start_with(effects)

    def read(self, change: Change, decisions: Decisions, *, own: bool) -> None:
        """Reads the next change. `decisions` are those of the run that has stored it.

        `own` means that the current run has stored it. Its records are then not copied to the call, because the run has
        loaded them with its other step records.
        """
        if (name := name_of(change.record)).startswith("tool:"):
            self._read_step(change, name, decisions, own)
        for operation in change.operations:
            match operation:
                # A rollback has stored the calls that had begun before it.
                case ["effects", effects]:
                    self._start_with(effects)
                # A checkpoint below the node of a running call shows that a graph runs inside that call.
                case ["checkpoint", _, namespace, *_]:
                    for call_id in self._running & self.open.keys():
                        started = self.open[call_id]
                        node = (started.call or "").rpartition(f" {call_id} ")[0]  # the NAMESPACE of the call key
                        started.has_graph |= namespace.startswith(f"{node}|")
                # A call from before the interrupt has changed the runtime context of the outermost graph.
                case ["context", _, "", call_id, stored] if (
                    call_id in self.before_interrupt.keys() - self._made_since_interrupt
                ):
                    self.before_interrupt[call_id].context = [*self.before_interrupt[call_id].context, stored]
                # A node has ended. Its messages can have new tool calls.
                case ["writes", *_, writes]:
                    self._read_messages([self._load(value) for _, channel, value in writes if channel != ERROR])

    def _start_with(self, effects: Mapping[str, JsonObject]) -> None:
        self.before_interrupt |= {call_id: StartedCall(**fields) for call_id, fields in effects.items()}
        self.open = {**self.before_interrupt}
        self._made_since_interrupt = set()
        self._running = set()

    def _read_step(self, change: Change, name: str, decisions: Decisions, own: bool) -> None:
        """Reads the record of a tool's step, or of a step inside it. Only the name of an inner step has a slash."""
        record = change.record
        tool, slash, inner = name.partition("/")
        call_id = unquote(tool.removeprefix("tool:").rpartition("#")[0])
        if not slash and "begin" in record:
            self._begin_attempt(call_id, tool, change, decisions)
        started = self.open.get(call_id)
        if not started:
            return
        if "begin" in record or slash:  # any record but the end of the tool's own step
            # Copy the record for the call's next attempt. Skip a record with the field `result`: the value of its step
            # is in a TOOL_CALL_RESULT event, which the copy would lack.
            if not own and "result" not in record:
                started.records = [*started.records, _renamed(record, started.name + slash + inner)]
        else:
            self._end_attempt(call_id, change)

    def _end_attempt(self, call_id: str, change: Change) -> None:
        """Records how the attempt of an open call has ended. The call stays open if the graph has got no result."""
        record, started = change.record, self.open[call_id]
        # The field `graph` has the operations of a record. A failure without it has given the graph no result.
        if "error" in record and "graph" not in record:
            started.error = record["error"]
            return
        del self.open[call_id]
        if not record.get("interrupted"):
            started.result = _result_in(change)

    def _begin_attempt(self, call_id: str, step_name: str, change: Change, decisions: Decisions) -> None:
        """Records that an attempt of a tool begins. The first attempt opens the call."""
        if call_id not in self.open:
            self.open[call_id] = StartedCall(change.record.get("firstRunId", change.run_id), step_name)
            if call_id not in self._made_since_interrupt:
                self.before_interrupt.setdefault(call_id, self.open[call_id])
        self.open[call_id].begin(change.record, decisions)
        self._running.add(call_id)

    def _read_messages(self, values: list[Any]) -> None:
        """Records the tool calls of new messages. A new call replaces an open one with the same id."""
        for message in messages_in(values):
            if (id := field_of(message, "id")) not in self._known_ids:
                if id is not None:  # a message without an id always counts as new
                    self._known_ids.add(id)
                for call_id in (logged_id(graph_id) for graph_id in call_ids_in(message) if graph_id):
                    self._made_since_interrupt.add(call_id)
                    self.open.pop(call_id, None)


def _renamed(record: JsonObject, name: str) -> JsonObject:
    """Returns a step record for the next attempt, which continues under the name of the call's first step."""
    kept = {key: value for key, value in record.items() if key not in _GRAPH_FIELDS}
    kept["begin" if "begin" in record else "step"] = name
    return kept


def _result_in(change: Change) -> StoredValue | None:
    for operation in change.operations:
        match operation:
            case ["tool_result", _call_key, result]:
                return cast(StoredValue, result)
    return None
