"""Gives a node that runs again after an interrupt the results of its steps, its waits and its tools.

For example, the run `r1` charges in a step, and pauses. `r2` brings the decision, and runs the node from its start. The
step copies its outcome from `r1`. A step that has not finished in `r1` continues with its old idempotency key.

A *failed resume* is a run that has brought decisions, and has not completed. Its steps can depend on these decisions,
so each kind of step says by a `Reuse` whether they count.
"""

import functools
from collections.abc import Collection
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import LLMResult

from ..._api_types import JsonObject
from ..._records._steps_of_earlier_resumes import StepOrigin, read_outcome
from ..._steps._framework import PausedStep, Reuse
from ..._steps._scope import escape_step_name
from ..._tool_call_ids import logged_id
from .._state._state_store import StateStore
from .._steps_in_nodes import current_namespace
from .._tools._enclosing_tool_calls import innermost_call
from .._tools._tool_call import checksum_of
from ._decision_consent import Decisions, are_equal, consent_in
from ._earlier_node_steps import EarlierNodeSteps, NodeStep, lasting_name


class StepsBeforeInterrupt(BaseCallbackHandler):
    """Finds the steps that a node has finished before an interrupt. As a handler, it sees the calls of its models."""

    run_inline = True

    def __init__(self, store: StateStore, later_call_ids: Collection[str]) -> None:
        """`later_call_ids` has the calls that failed runs have made since the interrupt that this run resumes."""
        self._store, self._later_call_ids = store, later_call_ids
        self._checksums: dict[tuple[str, str], str] = {}  # by the namespace of the node, and the id of the call
        self._failed_decisions: dict[str, Decisions] = {}  # by run
        self._repeated: set[tuple[str | None, str]] = set()  # the key of the enclosing tool call, and a step's name

    def on_llm_end(self, response: LLMResult, **_: Any) -> None:
        replies = (getattr(generation, "message", None) for choices in response.generations for generation in choices)
        for call in (call for reply in replies for call in getattr(reply, "tool_calls", ())):
            self._checksums[current_namespace(self._store), logged_id(call["id"])] = checksum_of(call)

    def marks_for(self, call_id: str | None) -> JsonObject:
        """Identifies the call around the step, and a call of the node's model. Names have only their reusable ids."""
        outer = innermost_call()
        checksum = self._checksums.get((current_namespace(self._store), logged_id(call_id))) if call_id else None
        return {name: mark for name, mark in [("inCall", outer and outer.key), ("checksum", checksum)] if mark}

    def is_later_call(self, call_id: str) -> bool:
        return logged_id(call_id) in self._later_call_ids or "checksum" in self.marks_for(call_id)

    def begins_of(self, name: str) -> list[JsonObject]:
        steps = self._of_caller(self._steps.with_any_number(name)) if self._is_resuming() else []
        return [step.begin | {"begin": f"{name}#{step.name.rpartition('#')[2]}"} for step in steps]

    def has_passed_without(self, name: str) -> bool:
        if not self._is_resuming() or self._of_caller(self._steps.named(name)):
            return False
        call_key = self.marks_for(None).get("inCall")
        beside = self._of_caller(self._steps.beside(name))
        return any((call_key, lasting_name(step.name)) not in self._repeated for step in beside)

    async def take(self, name: str, call_id: str | None, reuse: Reuse) -> PausedStep:
        if not self._is_resuming():
            return PausedStep()
        self._repeated.add((self.marks_for(None).get("inCall"), lasting_name(name)))
        if call_id and (outcome := self._take_effect(name, call_id)):
            return PausedStep(outcome)
        for step in reversed(self._of_caller(self._steps.named(name), call_id)):
            failed_decisions = await self._decisions_if_failed(step.run_id)
            if failed_decisions and not self._counts_after_failure(failed_decisions, reuse):
                continue
            if failed_decisions and not step.outcome:  # the step was cut off
                return PausedStep({"step": name, "interrupted": True} if step.begin.get("once") else None)
            if not step.outcome:  # the step has paused, or has still waited at the pause
                return PausedStep(None, StepOrigin(*step.begin.get("origin", (step.run_id, step.name))), step.begin)
            if failed_decisions and "error" in step.fields:  # it has failed its run
                break
            return PausedStep(await read_outcome(self._store.execution.nodes, step.outcome, name))
        return PausedStep()

    @functools.cached_property
    def _steps(self) -> EarlierNodeSteps:
        return EarlierNodeSteps(self._store.lineage.inner_records if self._store.lineage else ())

    def _is_resuming(self) -> bool:
        return bool(self._store.decisions() and current_namespace(self._store))

    def _take_effect(self, name: str, call_id: str) -> JsonObject | None:
        """Returns the outcome that a call has had before a rollback. Its node can have another namespace now."""
        if not (effect := self._store.state.effects.pop(logged_id(call_id), None)):
            return None
        self._store.deferred_operations.append(["settle", logged_id(call_id)])
        outcome = next((record for record in effect["records"] if record.get("step") == effect["name"]), None)
        return {**outcome, "step": name} if outcome and not self.is_later_call(call_id) else None

    def _of_caller(self, steps: list[NodeStep], call_id: str | None = None) -> list[NodeStep]:
        """Selects the steps that the caller's node or tool call has made in the earlier runs of this branch."""
        store, marks = self._store, self.marks_for(call_id)
        earlier = (step for step in steps if step.run_id in store.run_ids and step.run_id not in store.own_runs)
        return [step for step in earlier if marks.items() <= (self._missing_marks(step) | step.fields).items()]

    def _missing_marks(self, step: NodeStep) -> JsonObject:
        """Old records of plain steps and of waits lack `inCall`. Those inside the caller's paused tool call get it."""
        store, outer = self._store, innermost_call()
        if not outer or not store.lineage:
            return {}
        pausing_runs = {store.state.last_raising_run.get(id) for id in store.state.tool_interrupts.get(outer.key, ())}
        tool_step = step.name.partition("/")[0]
        is_in_call = step.run_id in pausing_runs and tool_step.startswith(f"tool:{escape_step_name(outer.id)}#")
        return {"inCall": outer.key} if is_in_call and not store.lineage.has_finished(step.run_id, tool_step) else {}

    async def _decisions_if_failed(self, run_id: str) -> Decisions:
        """Returns the decisions of a failed resume. A run that has paused has none."""
        if run_id not in self._failed_decisions:
            self._failed_decisions[run_id] = await self._store.failed_resumes().decisions_of(run_id)
        return self._failed_decisions[run_id]

    def _counts_after_failure(self, old: Decisions, reuse: Reuse) -> bool:
        """Reports whether the caller's step in a failed resume with these decisions counts for this run."""
        if reuse is Reuse.ALWAYS:
            # What the caller did after a denial must not stand in for an approved effect.
            return not self._withdraws_denial(old)
        new = self._store.decisions()
        return reuse is Reuse.SAME_DECISIONS and all(are_equal(old[id], new[id]) for id in old.keys() & new.keys())

    def _withdraws_denial(self, old: Decisions) -> bool:
        """Reports whether a decision for the caller's node or tool was a denial, and is none now."""
        state, outer = self._store.state, innermost_call()
        task_id = current_namespace(self._store).rpartition(":")[2]
        ids = state.tool_interrupts.get(outer.key, ()) if outer else state.task_interrupts.get(task_id, ())
        return any(_denies(old, id) and not _denies(self._store.decisions(), id) for id in ids)


def _denies(decisions: Decisions, interrupt_id: str) -> bool:
    return interrupt_id in decisions and consent_in(decisions[interrupt_id]) is False
