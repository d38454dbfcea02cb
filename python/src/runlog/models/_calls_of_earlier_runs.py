"""Finds the tool calls that earlier runs of the thread have left without a result.

A run can end before a tool has run, usually with an interrupt that asks for an approval. A later run then executes the
tool, or stores a denial as its result. This module lists those tool calls, each with the state of its interrupt.

An "older host" below is one with an older version of this package. It treated fewer payloads as denials, and a new
host must replay the steps that it has begun.
"""

import asyncio
from contextlib import suppress
from typing import NamedTuple

from .._api_types import JsonObject
from .._approval_payload import denies, has_approved_value
from .._call_ids import logged_id, without_suffix
from .._cluster._nodes import run_path
from .._decisions import Decision, read_decisions
from .._errors import RunlogError, StepFailed
from .._events import result_event
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_step import perform
from .._steps._scope import escape
from ._wire import objects_in

# "denied", "approved", "cancelled": this run has that decision. "closed": another run has resolved the interrupt.
# "pending", "expired": nobody has decided. If a tool call has several interrupts, the first state in this list counts.
_INTERRUPT_STATES = ("denied", "pending", "approved", "cancelled", "expired", "closed")


class EarlierCall(NamedTuple):
    """A call of an earlier run to which this run may give a result."""

    id: str
    name: str
    arguments: str
    interrupt_state: str | None
    """The state of the interrupt about this call, if it has one."""
    has_begun: bool
    """Whether its tool began in a run that did not finish. The step continues that work, or returns its result."""
    is_due: bool
    """Whether this run is expected to execute it: it is in the last reply, or this run resumes an interrupt."""

    @property
    def step(self) -> str:
        """The name of the step of its tool."""
        return f"tool:{escape(self.id)}"


class EarlierCalls:
    """The calls of earlier runs, read once. Use it only in the host's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._calls: list[EarlierCall] | None = None
        self._lock = asyncio.Lock()  # parallel tools keep their order
        self.denied: set[str] = set()
        """After `all`: the calls that this run's decisions deny. A tool that has begun must not run again."""
        self.unclear: set[str] = set()
        """The calls with a decision that is neither an approval nor a denial."""

    async def all(self) -> list[EarlierCall]:
        """Returns the calls, those of the newest message first."""
        async with self._lock:
            if self._calls is None:
                try:
                    self._calls = await self._read()
                except RunlogError as error:
                    # A ticket can be limited to this run. The host then cannot read earlier runs, and ignores them.
                    if error.code != "forbidden":
                        raise
                    self._calls = []
            return self._calls

    async def undecided_interrupt_about(self, call_id: str) -> str | None:
        """For a tool call that has a result, returns the state of its interrupt. None if this run decides on it."""
        with_result = (one.get("toolCallId") for one in objects_in(self._execution.branch["messages"]))
        async with self._lock:
            interrupts = await self._read_interrupts([call_id]) if call_id in with_result else []
        # Take the newest interrupt about the tool call. Interrupts about anything else have the id None.
        state = next((state for id, state in interrupts if id), None)
        return state if state in ("pending", "expired", "closed") else None

    async def store_denials(self) -> JsonObject | None:
        """Stores a denial as the result of each denied tool call.

        Returns `{"runId", "at"}`: the offset up to which a prompt includes the results that this run has given to
        earlier tool calls. It is None if there can be no such results. Reading the offset is a step, because a new host
        would otherwise read a later offset, and build another prompt.
        """
        execution = self._execution
        run_id = execution.held_run.run_id
        calls = await self.all()
        for call in calls:
            # A tool that has begun may have had its effect, so its step gives the result instead.
            if call.interrupt_state in ("denied", "cancelled") and not call.has_begun:
                await self._deny(call.id)

        async def position(_: Step) -> JsonObject:
            run = await execution.nodes.read(run_path(run_id), retry_timeout=execution.held_run.retry_timeout)
            return {"runId": run_id, "at": run["tail"]}

        can_have_any = any(call.is_due or call.has_begun for call in calls)
        return await perform(execution, "history:results", position) if can_have_any else None

    async def _deny(self, call_id: str) -> None:
        execution = self._execution
        if self._has_begun("history:results") and not self._has_begun(f"denial:{call_id}"):
            return  # an older host did not treat this decision as a denial

        async def deny(step: Step) -> None:
            # Skip the denial if this run has already published something for the tool call, or has begun its tool.
            if call_id not in execution.has_result_by_call_id and call_id not in execution.begun_calls:
                step.emit(result_event(call_id, '{"status":"denied"}', {"denied": True}))

        with suppress(StepFailed):  # the log rejects it only if the call has a result
            await perform(execution, escape(f"denial:{call_id}"), deny)

    async def _read(self) -> list[EarlierCall]:
        """Lists the tool calls of the branch that have no result, or whose tool an earlier run has left unfinished."""
        journal = self._execution.journal
        messages = objects_in(self._execution.branch["messages"])
        # A stored denial does not count as a result, so its tool call stays in the list.
        with_result = {one.get("toolCallId") for one in messages if not (one.get("metadata") or {}).get("denied")}
        # `earlier.tools` has the tools that began in runs which resumed the same interrupts, and did not complete.
        begun = {tool.call_id for tool in journal.earlier_steps.tools}
        replies = [one for one in reversed(messages) if one.get("role") == "assistant"]
        # Each tool call by its id, with its age, which is the number of replies after it.
        all_calls: dict[str, tuple[int, JsonObject]] = {}
        for age, reply in enumerate(replies):
            for call in objects_in(reply.get("toolCalls")):
                all_calls[call.get("id", "")] = age, call
        open_ids = [id for id in all_calls if id in begun or id not in with_result]

        interrupts = await self._read_interrupts([*all_calls]) if open_ids else []
        calls = []
        for id in open_ids:
            age, call = all_calls[id]
            function = call.get("function") or {}
            name, arguments = function.get("name", ""), function.get("arguments", "")
            interrupt_state = next((state for state in _INTERRUPT_STATES if (id, state) in interrupts), None)
            # `has_decisions` says that this run resumes interrupts.
            is_due = journal.has_decisions or age == 0
            calls.append(EarlierCall(id, name, arguments, interrupt_state, has_begun=id in begun, is_due=is_due))
        return calls

    async def _read_interrupts(self, call_ids: list[str]) -> list[tuple[str | None, str]]:
        """Returns the tool call's id and the state for each interrupt, the newest first.

        The id is None if the interrupt is about none of `call_ids`. A provider can reuse an id. An interrupt with
        that id is then taken to mean the first match in `call_ids`, which is the newest tool call.
        """
        decisions, earlier_interrupts = await read_decisions(self._execution)
        by_interrupt = {one.id: one for one in decisions}
        found = []
        for entry in reversed(earlier_interrupts):
            # `logged_id` hashes an id that is too long for the log. `without_suffix` removes the suffix, such as `--2`,
            # that a transcript adds to a reused id.
            named = logged_id(entry["interrupt"].get("toolCallId") or "")
            call_id = next((id for id in call_ids if named in (id, without_suffix(id))), None)
            # If several interrupts have the same id, only the newest one gets the decision.
            decision = by_interrupt.pop(entry["interruptId"], None)
            found.append((call_id, self._record_decision(call_id or "", entry, decision)))
        return found

    def _record_decision(self, call_id: str, entry: JsonObject, decision: Decision | None) -> str:
        """Adds a call to `denied` or `unclear`, and returns the state of its interrupt."""
        if not decision:
            return str(entry["status"]) if entry["status"] in ("pending", "expired") else "closed"
        if decision.is_cancel:
            return "cancelled"
        payload = decision.payload
        if denies(payload):
            self.denied.add(call_id)
            return "approved" if self._was_misread(call_id, payload) else "denied"
        if not decision.approves:
            self.unclear.add(call_id)
        return "approved"

    def _was_misread(self, call_id: str, payload: object) -> bool:
        """Returns whether an older host has begun a tool after a denial such as `{"approved": 0}`.

        The agent must call that step again, or the run would diverge.
        """
        has_run = self._has_begun(f"tool:{call_id}") and not self._has_begun(f"denial:{call_id}")
        return has_run and not has_approved_value(payload, False)

    def _has_begun(self, step: str) -> bool:
        """Returns whether a step with this name has begun in any scope."""
        ending = f"/{escape(step)}#1"
        return any(f"/{name}".endswith(ending) for name in self._execution.journal.attempt_counts)
