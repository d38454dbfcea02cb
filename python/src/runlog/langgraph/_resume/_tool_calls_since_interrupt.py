"""Finds the tool calls that failed runs have started since an interrupt, and what became of them.

For example, the model makes the call `c1`, and the graph pauses for an approval. The next run stores these records:

    {"begin": "tool:c1#1"}
    {"step": "tool:c1#1", ...}      `c1` returns. The model then makes the call `c2`
    {"begin": "tool:c2#1"}
    {"step": "tool:c2#1/fetch#1"}   a step inside `c2` ends. Then the run fails

The person decides again. With the same decision, the graph goes on, and needs `open`, which has `c2`. With another, it
is *rolled back* to the interrupt, and needs `before_interrupt`, which has `c1` with its result. The rollback stores
these calls as *effects*, because their tools cannot be undone.
"""

from collections.abc import Iterator, Mapping
from typing import Any, cast
from urllib.parse import unquote

from ..._api_types import JsonObject
from ..._records._scope_history import name_of
from ..._tool_call_ids import logged_id
from .._message_lookup import call_ids_in, field_of, messages_in
from .._private_api import ERROR
from .._state._checkpointer import Saver
from .._state._graph_state import GraphState
from .._state._record_format import StoredValue
from .._state._state_rollback_history import Change
from ._decision_consent import Decisions
from ._tool_rerun_rules import StartedCall

# The fields of a step record that are left out of `StartedCall.records`. They concern the graph's state or the run that
# has stored the record, and not the attempt itself.
_GRAPH_FIELDS = ("graph", "after", "stateIn", "fromClosing", "needsRun", "call", "usage", "firstRunId", "withheld")


class StartedCalls:
    """Reads the records after an interrupt in their order, because models reuse the ids of calls."""

    def __init__(self, at_interrupt: GraphState, saver: Saver) -> None:
        self.before_interrupt: dict[str, StartedCall] = {}
        """The started calls that the model had made before the interrupt, by their ids."""
        self.open: dict[str, StartedCall] = {}
        """The started calls whose result the graph lacks, by their ids. A call can be in both collections."""
        self._load = saver.load
        messages = messages_in([*_channel_values(at_interrupt, saver)])
        self._seen_message_ids = {field_of(message, "id") for message in messages} - {None}
        self.made_since_interrupt: set[str] = set()
        """The ids of the calls that the model has made since the interrupt."""
        self._running: set[str] = set()  # the ids of the calls that have begun an attempt since the last rollback
        self._start_with(at_interrupt.effects)

    def read(self, change: Change, decisions: Decisions, *, is_of_this_run: bool) -> None:
        """Reads the next record, and its operations on the graph's state.

        `decisions` are those that the record's run has brought, by the ids of their interrupts.
        """
        if (name := name_of(change.record)).startswith("tool:"):
            self._read_step(change, name, decisions, is_of_this_run=is_of_this_run)
        for operation in change.operations:
            match operation:
                case ["effects", effects]:
                    self._start_with(effects)
                case ["checkpoint", _, namespace, *_]:
                    self._read_checkpoint(namespace)
                case ["context", _, "", call_id, stored]:  # "" is the namespace of the outermost graph
                    self._read_context_change(call_id, stored)
                case ["writes", *_, writes]:
                    self._read_messages([self._load(value) for _, channel, value in writes if channel != ERROR])

    def _start_with(self, effects: Mapping[str, JsonObject]) -> None:
        self.before_interrupt |= {call_id: StartedCall(**fields) for call_id, fields in effects.items()}
        self.open = {**self.before_interrupt}
        self.made_since_interrupt = set()
        self._running = set()

    def _read_step(self, change: Change, name: str, decisions: Decisions, *, is_of_this_run: bool) -> None:
        """Reads the record of a tool's step, or of a step inside it."""
        record = change.record
        tool_step, slash, inner_step = name.partition("/")
        is_inner = bool(slash)
        call_id = unquote(tool_step.removeprefix("tool:").rpartition("#")[0])
        if not is_inner and "begin" in record:
            self._begin_attempt(call_id, tool_step, change, decisions)
        started = self.open.get(call_id)
        if not started:
            return
        if not is_inner and "begin" not in record:
            self._end_attempt(call_id, change)
            return
        # The call's next attempt needs a copy of the record, with two exceptions.
        if is_of_this_run:
            return  # the journal has the record already
        if "result" in record:
            return  # the step's value is in a TOOL_CALL_RESULT event, which the copy would lack
        started.records = [*started.records, _renamed(record, started.name + slash + inner_step)]

    def _begin_attempt(self, call_id: str, step_name: str, change: Change, decisions: Decisions) -> None:
        """Records that an attempt of a tool begins. The first attempt opens the call."""
        if call_id not in self.open:
            self.open[call_id] = StartedCall(change.record.get("firstRunId", change.run_id), step_name)
            if call_id not in self.made_since_interrupt:
                self.before_interrupt.setdefault(call_id, self.open[call_id])
        self.open[call_id].begin(change.record, decisions)
        self._running.add(call_id)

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

    def _read_checkpoint(self, namespace: str) -> None:
        """A checkpoint below the node of a running call shows that a graph runs inside that call."""
        for call_id in self._running & self.open.keys():
            started = self.open[call_id]
            call_key = started.call or ""  # `NODE_NAMESPACE CALL_ID CHECKSUM COUNT`
            node_namespace = call_key.rpartition(f" {call_id} ")[0]
            started.has_graph |= namespace.startswith(f"{node_namespace}|")

    def _read_context_change(self, call_id: str, stored: StoredValue) -> None:
        """Keeps what a call from before the interrupt has written into the runtime context."""
        if call_id in self.before_interrupt and call_id not in self.made_since_interrupt:
            started = self.before_interrupt[call_id]
            started.context = [*started.context, stored]

    def _read_messages(self, values: list[Any]) -> None:
        """Records the tool calls of new messages. A new call replaces an open one with the same id."""
        for message in messages_in(values):
            message_id = field_of(message, "id")
            if message_id in self._seen_message_ids:
                continue  # a node has written an old message again
            if message_id is not None:
                self._seen_message_ids.add(message_id)
            for provider_id in call_ids_in(message):
                if provider_id:
                    call_id = logged_id(provider_id)
                    self.made_since_interrupt.add(call_id)
                    self.open.pop(call_id, None)


def _channel_values(state: GraphState, saver: Saver) -> Iterator[Any]:
    """Yields values that together have all messages of the paused graphs."""
    thread = saver.store.execution.held_run.thread_id
    for namespace, stored in state.paused_values(thread):
        values = {channel: saver.load(value) for channel, value in stored.items()}
        yield values
        # An old checkpoint lacks the list of a DeltaChannel. Any checkpoint lacks it if the channel has a format of
        # its own. The writes to the channel have the messages, too.
        if not isinstance(values.get("messages"), list):
            yield from map(saver.load, state.written(thread, namespace, "messages"))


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
