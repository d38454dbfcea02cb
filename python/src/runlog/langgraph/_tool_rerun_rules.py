"""Describes a tool call that a failed run has begun, and decides whether its tool may run again.

After the failure, a person can decide on the interrupt again, and differently. The tool then either continues its old
step with the same idempotency key, or the graph only gets its old outcome.

A *call key* identifies a tool call in the graph's state: `NAMESPACE CALL_ID CHECKSUM COUNT`. The checksum covers the
tool's name and arguments, and the count tells equal calls of one graph node apart.

In all functions, `repeat` is false for a tool that the user has listed in `no_repeat`.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._api_types import JsonObject
from .._records._scope_history import name_of, scope_of
from .._records._steps_of_earlier_resumes import EarlierStep
from ._decision_consent import Decisions, are_equal, consent_in, forbids_effect
from ._interrupt_isolation import interrupt_id
from ._record_format import StoredValue


class _DecisionChange(NamedTuple):
    """The decisions on the interrupts inside a tool: those of its last attempt, and those of this run."""

    interrupt_ids: Sequence[str]
    old: list[Any]
    new: list[Any]

    def is_unchanged(self) -> bool:
        return bool(self.interrupt_ids) and are_equal(self.old, self.new)

    def was_denied(self, *, repeat: bool) -> bool:
        """Returns whether the last attempt had interrupts, and all decisions on them were clear denials.

        If `repeat` is false, a plain `false` is no clear denial, because it can choose between two actions.
        """
        return bool(self.interrupt_ids) and all(forbids_effect(decision, repeat=repeat) for decision in self.old)

    def approves_all(self) -> bool:
        return len(self.new) == len(self.interrupt_ids) and all(map(consent_in, self.new))


@dataclass
class StartedCall:
    """What became of a tool call. The log stores these fields (see `GraphState.effects`), so their names must stay."""

    run_id: str
    name: str
    """The name of the step with which the call first began. The idempotency key is derived from it."""
    records: list[JsonObject] = field(default_factory=list)
    """Its attempts, and the records of the steps inside it."""
    answers: Decisions | None = None
    """The decisions of the run with the last attempt, by interrupt id, if they are known."""
    call: str | None = None
    """The call key during the last attempt. Older versions have not stored it."""
    result: StoredValue | None = None
    """What the last attempt has given the graph. None if it has given nothing, for example because it was cut off."""
    error: str | None = None
    """The error of the last attempt, if that has failed without giving the graph a result."""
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
        none if the approval came before the tool, as with middleware.
        """
        if self.answers is None:
            return False  # it is unknown what the last attempt was allowed to do
        change = _DecisionChange(interrupt_ids, _select(self.answers, interrupt_ids), _select(decisions, interrupt_ids))
        has_same_decisions = change.is_unchanged()

        # A denied tool has done nothing, so it may run again. But after the same denial, its old result still holds.
        if change.was_denied(repeat=repeat) and not (has_same_decisions and self.result):
            return True
        # From here on, the tool may have acted.
        if self.result or not repeat:
            return False
        return has_same_decisions or self._may_repeat_after(change, call_key)

    def _may_repeat_after(self, change: _DecisionChange, call_key: str) -> bool:
        """Decides about a repeatable tool without a result, which does not simply get the same decisions again."""
        # The tool's own interrupts have an id that is derived from its call key.
        if change.interrupt_ids and interrupt_id(call_key) not in change.interrupt_ids:
            return True  # a graph inside the tool has raised the interrupt, and that graph decides about its own calls
        if self.has_graph:
            return False  # the model of the graph inside the tool would make new calls
        if not change.interrupt_ids and _arguments_of(call_key) == _arguments_of(self.call):
            return True  # an ordinary retry
        # The tool would get other arguments or decisions. That is allowed only if its last attempt has raised an error
        # before any inner step, and if the person approves now.
        return self._has_failed_without_inner_steps() and change.approves_all()

    def _has_failed_without_inner_steps(self) -> bool:
        return self.error is not None and all(name_of(record) == self.name for record in self.records)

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


def _select(decisions: Decisions, interrupt_ids: Sequence[str]) -> list[Any]:
    return [decisions[id] for id in interrupt_ids if id in decisions]


def _arguments_of(call: str | None) -> str | None:
    """Returns the checksum of the tool's name and arguments from a call key."""
    return call and call.split(" ")[-2]
