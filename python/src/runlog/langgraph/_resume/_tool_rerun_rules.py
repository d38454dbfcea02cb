"""Describes a tool call that a failed run has begun, and decides whether its tool may run again.

For example, the tool `pay` raises an interrupt. A run brings a person's decision, and fails. The person decides again:

    the first decision   `pay` in the failed run   the second decision   `pay` runs again
    no                   has returned              yes                   yes, because it has done nothing
    yes                  has returned              another one           no
    yes                  was cut off               the same              yes, with the same idempotency key
    yes                  was cut off               another one           no

`repeat` is false for a tool that the user has listed in `no_repeat`. Such a tool runs again only after a denial.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from ..._api_types import JsonObject
from ..._records._scope_history import name_of, scope_of
from ..._records._steps_of_earlier_resumes import EarlierStep
from .._state._record_format import StoredValue
from .._tools._interrupt_isolation import interrupt_id
from ._decision_consent import Decisions, are_equal, consent_in, forbids_effect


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
    """The *call key* of the last attempt, which identifies a call across runs: `NAMESPACE CALL_ID CHECKSUM COUNT`.

    Old records lack it.
    """
    result: StoredValue | None = None
    """What the last attempt has given the graph. None if it has given nothing, for example because it was cut off."""
    error: str | None = None
    """The error of the last attempt, if that has failed without giving the graph a result."""
    has_graph: bool = False
    """Whether a graph has run inside the call."""
    context: list[StoredValue] = field(default_factory=list)
    """How its attempts have changed the context."""

    def may_run_again(self, call_key: str, interrupt_ids: Sequence[str], decisions: Decisions, *, repeat: bool) -> bool:
        """Returns whether the tool may run again after a changed decision.

        `call_key` is its call key now. `interrupt_ids` are the interrupts that were raised inside the tool. There are
        none if the approval came before the tool, as with middleware.
        """
        if self.answers is None:
            return False  # it is unknown what the last attempt was allowed to do
        old, new = _select(self.answers, interrupt_ids), _select(decisions, interrupt_ids)
        has_interrupts = bool(interrupt_ids)
        has_same_decisions = has_interrupts and are_equal(old, new)

        # A tool that must not repeat needs an explicit denial. For any other, each form of no counts.
        was_denied = has_interrupts and all(forbids_effect(decision, repeat=repeat) for decision in old)
        if was_denied:
            # The tool has done nothing. But after the same denial, its old result still holds.
            return not (has_same_decisions and self.result)
        if self.result or not repeat:
            return False

        # The tool may have acted, but it has no result, and it is allowed to repeat.
        if has_same_decisions:
            return True
        # The tool's own interrupts have the id that `interrupt_id` derives from its call key.
        if has_interrupts and interrupt_id(call_key) not in interrupt_ids:
            return True  # not the tool but a graph inside it has raised them, and that decides about its own calls
        if self.has_graph:
            return False  # the model of the graph inside the tool would make new calls
        if not has_interrupts and _checksum_in(call_key) == _checksum_in(self.call):
            return True  # an ordinary retry, with the same name and arguments

        # The tool would get other arguments or other decisions.
        if not self._has_failed_without_inner_steps():
            return False
        is_approved_now = len(new) == len(interrupt_ids) and all(map(consent_in, new))
        return is_approved_now

    def _has_failed_without_inner_steps(self) -> bool:
        return self.error is not None and all(name_of(record) == self.name for record in self.records)

    def as_step(self, call_id: str) -> EarlierStep:
        """Returns the step that a new attempt continues.

        It leaves out each failure after which nothing has begun in the same scope, so that such a step is tried again.

        For example, the inner step `a` has failed, and the tool has then begun `b`, which has failed, too. The failure
        of `a` stays, because the tool has built on it. The failure of `b` is left out.
        """
        # For each scope, the index of the last record with which a step has begun there.
        last_begins = {scope_of(record["begin"]): n for n, record in enumerate(self.records) if "begin" in record}
        records = []
        for n, record in enumerate(self._records_to_continue()):
            is_final_failure = "error" in record and n >= last_begins.get(scope_of(name_of(record)), 0)
            if not is_final_failure:
                records.append({"event": record})
        return EarlierStep({"toolCallId": call_id, "runId": self.run_id, "name": self.name, "records": records})

    def begin(self, record: JsonObject, decisions: Decisions) -> None:
        """Records a new attempt."""
        self.records = self._records_to_continue()
        if self.result:  # the last attempt was denied, so its changes of the context must not count
            self.context = []
        self.answers = decisions
        self.call = record.get("call")
        self.result = self.error = None

    def _records_to_continue(self) -> list[JsonObject]:
        """Returns the records that a new attempt continues.

        A tool with a result runs again only if it was denied. Its inner steps from then must not count after an
        approval.
        """
        return [record for record in self.records if not self.result or name_of(record) == self.name]


def _select(decisions: Decisions, interrupt_ids: Sequence[str]) -> list[Any]:
    return [decisions[id] for id in interrupt_ids if id in decisions]


def _checksum_in(call_key: str | None) -> str | None:
    """Returns the checksum of the tool's name and arguments."""
    return call_key and call_key.split(" ")[-2]
