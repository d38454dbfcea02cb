"""Gives a node that runs again after an interrupt the results of its tools, and of its steps that must not repeat."""

from collections.abc import Collection
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import LLMResult

from ..._api_types import JsonObject
from ..._cluster._step_record_reads import record_content
from ..._records._scope_history import name_of
from ..._records._steps_of_earlier_resumes import read_outcome
from ..._tool_call_ids import logged_id
from .._state._state_store import StateStore
from .._steps_in_nodes import current_namespace
from .._tools._enclosing_tool_calls import innermost_call
from .._tools._tool_call import checksum_of
from ._decision_consent import Decisions, consent_in


class StepsBeforeInterrupt(BaseCallbackHandler):
    """Finds the steps that a node has finished before an interrupt. As a handler, it sees the calls of its models."""

    run_inline = True

    def __init__(self, store: StateStore, later_call_ids: Collection[str]) -> None:
        """`later_call_ids` has the calls that failed runs have made since the interrupt that this run resumes."""
        self._store, self._later_call_ids = store, later_call_ids
        self._checksums: dict[tuple[str, str], str] = {}  # by the namespace of the node, and the id of the call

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

    async def take_outcome(self, name: str, call_id: str | None) -> JsonObject | None:
        store = self._store
        if not store.decisions() or not current_namespace(store):
            return None
        marks = self.marks_for(call_id)
        if call_id and (effect := store.state.effects.pop(logged_id(call_id), None)):
            store.deferred_operations.append(["settle", logged_id(call_id)])
            for record in effect["records"]:  # after a rollback, the tool's node can have another namespace
                if record.get("step") == effect["name"] and not self.is_later_call(call_id):
                    return {**record, "step": name}
        for stored in reversed(store.lineage.inner_records if store.lineage else ()):
            record, run_id = record_content(stored), stored["runId"]
            if run_id not in store.run_ids or run_id in store.own_runs or not _is_same_step(record, name, marks):
                continue
            failed_decisions = await store.failed_resumes().decisions_of(run_id)  # a run that has paused has none
            if self._withdraws_denial(failed_decisions):
                continue  # what the caller did after a denial must not stand in for an approved effect
            if "begin" in record:  # the step has paused, or was cut off
                return {"step": name, "interrupted": True} if failed_decisions and record.get("once") else None
            has_failed_its_run = failed_decisions and "error" in record
            return None if has_failed_its_run else await read_outcome(store.execution.nodes, stored, name)
        return None

    def _withdraws_denial(self, old: Decisions) -> bool:
        """Reports whether a decision for the caller's node or tool was a denial, and is none now."""
        state, outer = self._store.state, innermost_call()
        task_id = current_namespace(self._store).rpartition(":")[2]
        ids = state.tool_interrupts.get(outer.key, ()) if outer else state.task_interrupts.get(task_id, ())
        return any(_denies(old, id) and not _denies(self._store.decisions(), id) for id in ids)


def _denies(decisions: Decisions, interrupt_id: str) -> bool:
    return interrupt_id in decisions and consent_in(decisions[interrupt_id]) is False


def _is_same_step(record: JsonObject, name: str, marks: JsonObject) -> bool:
    start = 1 if "inCall" in marks else 0  # the step of the outer call can have another number in each run
    return name_of(record).split("/")[start:] == name.split("/")[start:] and marks.items() <= record.items()
