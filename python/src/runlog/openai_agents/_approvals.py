"""`needs_approval`. A run that asks stores the SDK's state and ends. The run with the answers continues there."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

from agents import Agent, RunResult, RunState, ToolApprovalItem

from .._call_ids import logged_id, open_call_ids
from .._cluster._nodes import thread_path
from .._cluster._reading import read_step_records
from .._context._changes import apply_changes, changes_between
from .._context._snapshot import snapshot
from .._context._values import Unstorable
from .._errors import RunlogError
from .._events import Json
from .._run import Run
from .._step import Step
from .._steps._execution import Execution
from .._steps._function_task import perform
from ._late import LateMessages
from ._layout import METADATA
from ._private import set_first_agent
from ._state import directory_of, dump_state, load_state, paused_tools

_STEP = "%approvals"


class _Question(NamedTuple):
    id: str
    call_id: str
    """The call that readers see. For a tool of an inner agent, it is the call of that agent."""
    item: ToolApprovalItem


class _Decision(NamedTuple):
    approved: bool
    always: bool = False


class Approvals:
    """The approvals of one call of `invoke`."""

    def __init__(self, run: Run[Any], agent: Agent[Any], context: Any, late: LateMessages) -> None:
        self._execution, self._agent, self._context, self._late = run._execution, agent, context, late
        self.open_calls: set[str] = set()
        """After `answered`: the calls that have waited."""
        self.denied: set[str] = set()
        """Those that a person has rejected."""
        self.has_approval = False
        """Whether a person has approved one."""
        self.call_id = ""
        """One of the calls that have waited, with its id in the transcript."""
        self._before = snapshot(context)
        self._answers = {answer["interruptId"]: answer for answer in run._input.get("resume") or ()}

    async def ask(self, result: RunResult, metadata: Json) -> None:
        """Makes the run end as `waiting`, with one interrupt for each approval. Each gets `metadata`."""
        set_first_agent(result, directory_of(self._agent))
        state = result.to_state()
        questions = [*_questions_of(state)]

        async def store(_: Step) -> Json:
            ids = [question.id for question in questions]
            value = {"agent": self._agent.name, "ids": ids, "state": dump_state(state), "late": self._late.placed}
            return value | self._changes()

        await perform(self._execution, _STEP, store)
        for id, call_id, item in questions:
            call = {"agent": item.agent.name, "tool": item.name, "arguments": item.arguments}
            details: Json = {"toolCallId": call_id, "message": f"{item.name}({item.arguments})"}
            details["metadata"] = {METADATA: call, **metadata}
            self._execution.note({"interrupt": {"id": id, "reason": "tool_approval", **details}})

    async def answered(self) -> RunState[Any] | None:
        """Returns the state that this run's answers continue, with their decisions. It also restores the context."""
        if not self._answers or not (value := await self._take()):
            return None
        self._restore(value)
        self._late.placed, self.call_id = value["late"], value["call"]
        state = await load_state(value["state"], self._agent, self._context)
        questions = [*_questions_of(state)]
        self.open_calls = {question.call_id for question in questions}
        # Older versions know an approval only by tool and call id. Two inner agents can have both in common.
        alike: defaultdict[object, list[_Question]] = defaultdict(list)
        for question in questions:
            alike[question.item.name, question.item.call_id].append(question)
        for group in alike.values():
            decisions = [self._decision(question) for question in group]
            if refusal := next((one for one in decisions if one and not one.approved), None):
                for question in group:
                    state.reject(question.item, always_reject=refusal.always)
                self.denied |= {question.id for question in group if question.id == question.call_id}
            elif all(decisions):
                self.has_approval = True
                for question in group:
                    state.approve(question.item, always_approve=all(one and one.always for one in decisions))
        return state

    def _decision(self, question: _Question) -> _Decision | None:
        decision = _decision_in(self._answers[question.id]) if question.id in self._answers else None
        earlier = self._execution.journal.earlier.tool(question.call_id)
        if earlier and earlier.outcome and not (decision and decision.approved):
            return _Decision(True)  # a failed run has begun the tool. Its step only returns what has happened there
        return decision

    async def _take(self) -> Json | None:
        """The invocations share what the runs with the questions have stored. Each takes its own value."""
        kept = self._execution.integrations
        if Approvals not in kept:  # another invocation can be faster
            kept.setdefault(Approvals, await _stored_for(self._execution))
        values: list[Json] = kept[Approvals]
        own = [value for value in values if value["agent"] == self._agent.name]
        if not own:
            return None
        self._reject_outdated([one for value in own if value["asker"] != own[0]["asker"] for one in value["answered"]])
        values.remove(own[0])
        return own[0]

    def _reject_outdated(self, older: list[Json]) -> None:
        """Raises if the run approves an open call of an older turn. The SDK continues only the state of one turn."""
        open_calls = open_call_ids(self._execution.branch["messages"])
        for interrupt in older:
            if interrupt["toolCallId"] in open_calls and _approves(self._answers.get(interrupt["id"], {})):
                cause = "The approved call cannot run, because this run also answers a later turn."
                advice = f"Answer the interrupt {interrupt['id']} in a run of its own."
                raise RunlogError("interrupt_outdated", f"{cause} {advice}")

    def _changes(self) -> Json:
        try:
            return {"changes": changes_between([self._before], snapshot(self._context))}
        except Unstorable as error:
            return {"lost": str(error)}

    def _restore(self, value: Json) -> None:
        try:
            if "lost" in value:
                raise Unstorable(value["lost"])
            apply_changes(self._context, value["changes"])
        except Exception as error:
            reason = str(error) if isinstance(error, Unstorable) else "it does not fit the context of this run"
            detail = f"The context has changed before the approval, and this run cannot restore the change: {reason}."
            raise RunlogError("context_lost", detail) from error


def _questions_of(state: RunState[Any]) -> Iterator[_Question]:
    inner = [
        _Question(logged_id(f"{call_id}/{item.call_id}"), logged_id(call_id), item)
        for call_id, result in paused_tools(state).items()
        for item in result.interruptions
    ]
    known = {(item.agent.name, item.call_id) for _, _, item in inner}
    for item in state.get_interruptions():
        if item.call_id and (item.agent.name, item.call_id) not in known:
            yield _Question(logged_id(item.call_id), logged_id(item.call_id), item)
    yield from inner


def _approves(answer: Json) -> bool:
    match answer:
        case {"status": "resolved", "payload": True | {"approved": True}}:
            return True
    return False


def _decision_in(answer: Json) -> _Decision:
    match answer.get("payload"):
        case _ if answer["status"] == "cancelled":
            return _Decision(False)
        case bool(approved):
            return _Decision(approved)
        case {"approved": True, "editedArgs": edited} if edited is not None:
            raise ValueError("the OpenAI Agents SDK cannot edit the arguments of a call. Reject the call")
        case {"approved": bool(approved), **rest}:
            return _Decision(approved, rest.get("always") is True)
    raise ValueError('the payload of an approval must be {"approved": true} or {"approved": false}')


async def _stored_for(execution: Execution) -> list[Json]:
    """Returns the values that were stored with the questions that a run answers.

    Each gets the run that is its `asker`, its `answered` interrupts, and the `call` of one.
    Those of the newest run come first. A question stays open if the user goes on without an answer.
    """
    nodes, hold = execution.nodes, execution.hold
    thread = await nodes.read(thread_path(hold.thread_id), messages="false", limit=1, patience=hold.patience)
    own_runs = (hold.run_id, hold.first_run_id)
    answered = {one["interruptId"]: one for one in thread["interrupts"] if one.get("byRunId") in own_runs}
    values = []
    for asker in reversed(dict.fromkeys(one["runId"] for one in answered.values())):
        records = await read_step_records(nodes, asker, hold.thread_id, answers=False, patience=hold.patience)
        for record in (*(stored["event"] for stored in records.retried), *(row[3] for row in records.own)):
            if record.get("step", "").rpartition("/")[2].startswith(f"{_STEP}#") and "value" in record:
                own = [answered[id] for id in record["value"]["ids"] if id in answered]
                origin = {"asker": asker, "answered": [one["interrupt"] for one in own if one["runId"] == asker]}
                values += [record["value"] | origin | {"call": one["interrupt"]["toolCallId"]} for one in own[:1]]
    return values
