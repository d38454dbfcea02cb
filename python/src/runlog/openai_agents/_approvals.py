"""Turns the SDK's `needs_approval` into interrupts.

When a tool call needs an approval, the SDK stops and returns a RunState. `raise_interrupts` stores that state in a
step, and the run ends. A later run brings the person's decisions, and `resume` applies them to the stored state.

The step's value has the `agent`'s name, the `ids` of the interrupts, the `state`, the user messages that were inserted
while the agent ran (`late`), and the `changes` to the user's context object, or why they are `lost`.

An approved tool call is "due" until it has run. An inner agent is one that runs inside a tool.
"""

import functools
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

from agents import Agent, RunResult, RunState, ToolApprovalItem

from .._api_types import JsonObject
from .._call_ids import logged_id
from .._context._diff_application import apply_changes
from .._context._snapshot import snapshot
from .._context._snapshot_diff import changes_between
from .._context._values import Unstorable
from .._decisions import Decision, outdated_error
from .._errors import RunlogError
from .._events import object_in
from .._run import Run
from .._step import Step
from .._steps._function_step import perform
from ._agent_discovery import team_of
from ._approved_calls import check_edit, check_performed, check_reviewed, is_due, result_of
from ._paused_state_lookup import APPROVALS_STEP, PausedTurn, PausedTurns
from ._private_api import set_first_agent
from ._reply_layout import METADATA
from ._run_state_codec import directory_of, dump_state, load_state, paused_tools
from ._steering import SteeringMessages


class _ApprovalRequest(NamedTuple):
    """A call that waits for an approval. `id` is that of its interrupt."""

    id: str
    call_id: str
    """The call that readers see. For a tool of an inner agent, it is the call of that agent."""
    item: ToolApprovalItem


class _Approval(NamedTuple):
    """A decision in the form that the SDK takes."""

    approved: bool
    always: bool = False


class Approvals:
    """The approvals of one call of `invoke`."""

    def __init__(self, run: Run[Any], agent: Agent[Any], context: Any, steering: SteeringMessages) -> None:
        self._execution, self._agent, self._context, self._steering = run._execution, agent, context, steering
        self.open_calls: set[str] = set()
        """After `resume`: the calls that have waited."""
        self.denied: set[str] = set()
        """The calls that a person has rejected."""
        self.call_id = ""
        """One of the calls that have waited, with its id in the transcript."""
        self._before = snapshot(context)
        self._decisions: dict[str, Decision] = {}

    async def raise_interrupts(self, result: RunResult, metadata: JsonObject) -> None:
        """Makes the run end as `waiting`, with one interrupt for each approval. Each gets `metadata`."""
        # The SDK stores only the approvals of agents that it can reach from the first one. `directory_of` returns a
        # dummy agent that reaches them all.
        set_first_agent(result, directory_of(self._agent))
        state = result.to_state()
        requests = [*_requests_of(state)]

        async def store(_: Step) -> JsonObject:
            ids = [request.id for request in requests]
            value = {"agent": self._agent.name, "ids": ids, "state": dump_state(state), "late": self._steering.inserted}
            return value | self._changes()

        await perform(self._execution, APPROVALS_STEP, store)
        for id, call_id, item in requests:
            call = {"agent": item.agent.name, "tool": item.name, "arguments": item.arguments}
            details: JsonObject = {"toolCallId": call_id, "message": f"{item.name}({item.arguments})"}
            details["metadata"] = {METADATA: call, **metadata}
            # A note becomes a part of the run's RUN_FINISHED.
            self._execution.add_note({"interrupt": {"id": id, "reason": "tool_approval", **details}})

    async def resume(self, *, context_lasts: bool) -> RunState[Any] | None:
        """Returns the RunState that this run resumes, with its decisions applied.

        It also restores the user's context object, unless `context_lasts`. Then the context is carried from run to run
        (`start_with_last_context`), and can already have newer changes.
        """
        if not (turn := await self._take_turn()):
            return None
        if not context_lasts:
            self._restore(turn.value)
        self._steering.inserted = turn.value["late"]
        self._decisions = turn.decisions
        self.call_id = next(iter(turn.decisions.values())).call_id
        state = await load_state(turn.value["state"], self._agent, self._context)
        requests = [*_requests_of(state)]
        for id, call_id, item in requests:
            if (decision := turn.decisions.get(id)) and decision.approves:
                check_edit(self._execution, decision, item)
                if id == call_id:  # the request is not from an inner agent
                    await check_reviewed(self._execution, decision, item)
        self.open_calls = {request.call_id for request in requests}
        self._apply_decisions(state, requests)
        return state

    def _apply_decisions(self, state: RunState[Any], requests: list[_ApprovalRequest]) -> None:
        """Approves or rejects the requests in the SDK's state. A request without a decision stays open.

        Older SDK versions identify an approval only by tool name and call id, which two inner agents can share. So such
        a group is decided together: one rejection rejects all, and an approval must be unanimous.
        """
        alike: defaultdict[object, list[_ApprovalRequest]] = defaultdict(list)
        for request in requests:
            alike[request.item.name, request.item.call_id].append(request)
        for group in alike.values():
            approvals = [self._approval(request) for request in group]
            if rejection := next((one for one in approvals if one and not one.approved), None):
                for request in group:
                    state.reject(request.item, always_reject=rejection.always)
                self.denied |= {request.id for request in group if request.id == request.call_id}
            elif all(approvals):
                for request in group:
                    state.approve(request.item, always_approve=all(one and one.always for one in approvals))

    def must_go_back(self) -> bool:
        """Returns whether an approved call needs the stored state, although the model has replied since then."""
        due = [one for one in self._decisions.values() if is_due(self._execution, one)]
        for decision in due:
            if result_of(self._execution, decision):  # the model can have acted on this denial
                raise self._execution.fail(outdated_error(decision.id))
        return bool(due)

    async def require_calls(self) -> None:
        """Makes the run fail at its end if an approved call of the agent's tools has not run.

        A later `invoke` can still run these calls.
        """
        decisions = [*self._decisions.values()]
        for turn in await self._execution.singleton(PausedTurns).remaining():
            decisions += [one for one in turn.decisions.values() if self._has_tool_of(one)]
        # `last_checks` run when the agent has returned and its steps have ended.
        self._execution.final_checks += [functools.partial(check_performed, self._execution, one) for one in decisions]

    def _has_tool_of(self, decision: Decision) -> bool:
        """Returns whether the decision can be about a tool of this agent. An MCP server can have any tool."""
        name = object_in(object_in(decision.interrupt, "metadata"), METADATA).get("tool")
        team = team_of(self._agent)
        return any(agent.mcp_servers or any(tool.name == name for tool in agent.tools) for agent in team)

    def _approval(self, request: _ApprovalRequest) -> _Approval | None:
        """Returns what to tell the SDK about a request, or None if it is still undecided."""
        approval = _approval_of(self._decisions[request.id]) if request.id in self._decisions else None
        # `earlier` is this call's tool in a run that resumed the same interrupt, and did not complete.
        earlier = self._execution.journal.earlier_steps.tool(request.call_id)
        if earlier and earlier.outcome and not (approval and approval.approved):
            # A failed run has already begun the tool. Approve it: its step will only return the outcome of that run.
            return _Approval(True)
        return approval

    async def _take_turn(self) -> PausedTurn | None:
        """Removes and returns the agent's newest paused turn.

        The SDK continues only one state. So the run fails if it also approves a tool call of an older turn.
        """
        turns = await self._execution.singleton(PausedTurns).remaining()
        if not (own := [turn for turn in turns if turn.value["agent"] == self._agent.name]):
            return None
        for turn in own:
            # `own[0]` is the newest turn. Only the turns of other runs are older.
            if turn.interrupted_run_id == own[0].interrupted_run_id:
                continue
            for older in turn.decisions.values():
                if is_due(self._execution, older):
                    cause = "The approved call cannot run, because this run also answers a later turn."
                    remedy = f"Answer the interrupt {older.id} in a run of its own."
                    raise self._execution.fail(RunlogError("interrupt_outdated", f"{cause} {remedy}"))
        turns.remove(own[0])
        return own[0]

    def _changes(self) -> JsonObject:
        try:
            # The step's value gets the changes to the context, or the reason why they cannot be stored.
            return {"changes": changes_between([self._before], snapshot(self._context))}
        except Unstorable as error:
            return {"lost": str(error)}

    def _restore(self, value: JsonObject) -> None:
        try:
            if "lost" in value:
                raise Unstorable(value["lost"])
            apply_changes(self._context, value["changes"])
        except Exception as error:
            reason = str(error) if isinstance(error, Unstorable) else "it does not fit the context of this run"
            detail = f"The context has changed before the approval, and this run cannot restore the change: {reason}."
            raise RunlogError("context_lost", detail) from error


def _requests_of(state: RunState[Any]) -> Iterator[_ApprovalRequest]:
    """Yields the approval requests of a state. Those of inner agents come last."""
    inner = [
        _ApprovalRequest(logged_id(f"{call_id}/{item.call_id}"), logged_id(call_id), item)
        for call_id, result in paused_tools(state).items()
        for item in result.interruptions
    ]
    # The SDK lists the requests of inner agents among the state's own, too. Do not yield them twice.
    known = {(item.agent.name, item.call_id) for _, _, item in inner}
    for item in state.get_interruptions():
        if item.call_id and (item.agent.name, item.call_id) not in known:
            yield _ApprovalRequest(logged_id(item.call_id), logged_id(item.call_id), item)
    yield from inner


def _approval_of(decision: Decision) -> _Approval:
    match decision.payload:
        case _ if decision.is_cancel:
            return _Approval(False)
        case bool(approved):
            return _Approval(approved)
        case {"approved": bool(approved), **rest}:
            return _Approval(approved, rest.get("always") is True)
    raise ValueError('the payload of an approval must be {"approved": true} or {"approved": false}')
