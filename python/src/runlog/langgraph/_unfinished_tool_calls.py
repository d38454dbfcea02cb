"""Finds the tool calls that runs have started after a decision, before they failed.

After such a failure, a person can decide on the interrupt again. The next run must then know which tools have begun.
Each such call either runs again with the same idempotency key, or only gives the graph its old outcome. This module
reads these facts from the step records after the interrupt.

A tool's step is named `tool:CALL_ID#N`, and a step inside it `tool:CALL_ID#N/INNER`. A *call key* identifies a tool
call in the graph's state: `NAMESPACE CALL_ID CHECKSUM COUNT`.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

from .._api_types import JsonObject
from .._call_ids import logged_id
from .._records._scope_history import name_of, scope_of
from .._records._steps_of_earlier_resumes import EarlierStep
from ._interrupt_isolation import interrupt_id
from ._message_lookup import calls_in, field_of, messages_in
from ._private_api import ERROR
from ._record_format import StoredValue
from ._resume_values import Decisions, are_equal, consent_in, forbids_effect
from ._state_store import Change

# The fields of a step record that are left out of `StartedCall.records`.
_GRAPH_FIELDS = ("graph", "after", "call", "usage", "firstRunId", "withheld")


@dataclass
class StartedCall:
    """What became of a tool call. The operation `effects` stores these fields, so their names must stay."""

    run_id: str
    name: str
    """The name of the step with which the call first began. The idempotency key is derived from it."""
    records: list[JsonObject] = field(default_factory=list)
    """Its attempts, and the records of the steps inside it."""
    answers: Decisions | None = None
    """The decisions of the run with the last attempt, if they are known."""
    call: str | None = None
    """The call key during the last attempt. Older versions have not stored it."""
    result: StoredValue | None = None
    error: str | None = None
    has_graph: bool = False
    """Whether a graph has run inside the call."""
    context: list[StoredValue] = field(default_factory=list)
    """How its attempts have changed the context."""

    def as_step(self, call_id: str) -> EarlierStep:
        """Returns the step that a new attempt continues.

        It leaves out each failure after which nothing has begun in the same scope, so that such a step is tried again.

        For example, the inner step `a` has failed, and the tool has then begun `b`, which has failed, too. The failure
        of `a` stays, because the tool has built on it. The failure of `b` is left out.
        """
        # For each scope, the index of the last record with which a step has begun there.
        last_begins = {scope_of(record["begin"]): n for n, record in enumerate(self.records) if "begin" in record}
        records = []
        for n, record in enumerate(self._for_next_attempt()):
            is_final_failure = "error" in record and n >= last_begins.get(scope_of(name_of(record)), 0)
            if not is_final_failure:
                records.append({"event": record})
        return EarlierStep({"toolCallId": call_id, "runId": self.run_id, "name": self.name, "records": records})

    def may_run_again(self, call_key: str, interrupt_ids: Sequence[str], decisions: Decisions, *, repeat: bool) -> bool:
        """Returns whether the tool may run again after a changed decision.

        `call_key` is its call key now. `interrupt_ids` are the interrupts that were raised inside the tool. There are
        none if the approval came before the tool, as with middleware. `repeat` is false for a tool in `no_repeat`.
        """
        if self.answers is None:
            return False  # it is unknown what the last attempt was allowed to do
        old_decisions = [self.answers[id] for id in interrupt_ids if id in self.answers]
        new_decisions = [decisions[id] for id in interrupt_ids if id in decisions]
        has_interrupted = bool(interrupt_ids)
        has_same_decisions = has_interrupted and are_equal(old_decisions, new_decisions)

        # A denied tool has done nothing, so it may run again. But after the same denial, its old result still holds.
        was_denied = has_interrupted and all(forbids_effect(decision, repeat=repeat) for decision in old_decisions)
        if was_denied and not (has_same_decisions and self.result):
            return True

        # From here on, the tool may have acted. It never runs again if it has finished, or is in `no_repeat`.
        if self.result or not repeat:
            return False
        if has_same_decisions:
            return True  # this is an ordinary retry
        if has_interrupted and interrupt_id(call_key) not in interrupt_ids:
            return True  # a graph inside the tool has raised the interrupt, and that graph decides about its own calls
        if self.has_graph:
            return False  # the model of the graph inside the tool would make new calls
        if not has_interrupted and _arguments_of(call_key) == _arguments_of(self.call):
            return True  # the tool gets the same arguments, so this is an ordinary retry, too

        # The tool would get other arguments or decisions. It may run only if it has raised an error without beginning
        # an inner step, and if each of its interrupts is approved now.
        has_only_failed = self.error is not None and all(name_of(record) == self.name for record in self.records)
        has_all_decisions = len(new_decisions) == len(interrupt_ids)
        return has_only_failed and has_all_decisions and all(map(consent_in, new_decisions))

    def begin(self, record: JsonObject, decisions: Decisions) -> None:
        """Records a new attempt."""
        self.records = self._for_next_attempt()
        if self.result:  # the last attempt was denied, so its changes of the context must not count
            self.context = []
        self.answers = decisions
        self.call = record.get("call")
        self.result = self.error = None

    def _for_next_attempt(self) -> list[JsonObject]:
        """Returns the records that a new attempt continues.

        A tool with a result runs again only if it was denied. Its inner steps from then must not count after an
        approval.
        """
        return [record for record in self.records if not self.result or name_of(record) == self.name]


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
        """`values_at_interrupt` are the values of the graph at the interrupt."""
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
        """Reads the next change. `own` means that this run has stored it, so the journal has its attempts already."""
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
        if not (started := self.open.get(call_id)):
            return
        if "begin" in record or slash:
            # Keep the record for the next attempt, under the name of the call's first step.
            if not own and "result" not in record:  # the value of such a record is in another event
                kept = {key: value for key, value in record.items() if key not in _GRAPH_FIELDS}
                kept["begin" if "begin" in record else "step"] = started.name + slash + inner
                started.records = [*started.records, kept]
        elif "error" in record and "graph" not in record:
            # The tool has raised, and the graph has got no result.
            started.error = record["error"]
        else:
            # The tool has ended, and the graph has got its result.
            del self.open[call_id]
            if not record.get("interrupted"):
                # The operation is `["tool_result", call key, result]`.
                started.result = next((one[2] for one in change.operations if one[0] == "tool_result"), None)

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
                for call_id in (logged_id(one) for one in calls_in(message) if one):
                    self._made_since_interrupt.add(call_id)
                    self.open.pop(call_id, None)


def _arguments_of(call: str | None) -> str | None:
    """Returns the checksum of the tool's name and arguments from a call key."""
    return call and call.split(" ")[-2]
