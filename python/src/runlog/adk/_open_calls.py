"""ADK's confirmations as interrupts, and what becomes of the calls of the session that have no result yet.

this run approves the call            it runs, and `run.tool` knows what an earlier run has done with it
the transcript has its result         the model gets that
this run denies it                    ADK gets the denial
it waits for a person or a client     it stays as it is
none of these                         the model reads that it was cut off. ADK would hide the call
"""

import json
from dataclasses import dataclass
from typing import Any, Literal

from google.adk import Event
from google.adk.events import EventActions
from google.adk.flows.llm_flows.functions import REQUEST_CONFIRMATION_FUNCTION_CALL_NAME
from google.genai.types import Content, FunctionCall, FunctionResponse, Part

import runlog

from ._history import History, is_question
from ._transcript import Shown, has_mark, result_of, result_part


@dataclass
class _Call:
    """A tool call, and what the later events say about it."""

    call: FunctionCall
    event: Event
    request: FunctionCall | None = None
    """ADK's request for a confirmation."""
    answered_at: int | None = None
    """The index of the event with the decision."""
    has_result: bool = False
    is_overtaken: bool = False
    """Whether the user has written since."""

    @property
    def interrupt_id(self) -> str:
        return f"confirm-{self.call.id}"

    @property
    def waits(self) -> bool:
        return bool(self.request) and not (self.has_result or self.is_overtaken)


class OpenCalls:
    """The results and the decisions with which a turn begins."""

    def __init__(self, history: History, transcript: list[Shown], approvals: list[runlog.Approval]) -> None:
        self._history, self._transcript = history, transcript
        decided = {approval.interrupt_id: approval for approval in approvals}
        if history.invocation == 1:
            self._undo_decisions_without_reply(decided)
        self.decisions: dict[str, runlog.Approval] = {}
        """Those that ADK gets, by the id of the call."""
        self.closing_events: list[Event] = []
        self.are_waiting = False
        self._answers: list[Part] = []

        calls = _calls_in(history.events)
        asked = {one.interrupt_id: one for one in calls if one.request}
        for approval in approvals:
            if approval.is_approved and not self._can_follow(approval, asked.get(approval.interrupt_id)):
                raise approval.fail_as_outdated()
        # A sub-agent with the mode `task` can chat for several turns before its call gets a result.
        delegations = {event.isolation_scope for event in history.events}
        for one in {one.call.id: one for one in calls}.values():
            if not one.has_result and one.call.id not in delegations:
                self._settle(one, decided.get(one.interrupt_id) if one.waits and not history.has_gone_on else None)

    @property
    def answers(self) -> Content | None:
        """The message that gives ADK the decisions."""
        return Content(role="user", parts=self._answers) if self._answers else None

    def _undo_decisions_without_reply(self, decided: dict[str, runlog.Approval]) -> None:
        """After a failure or a Stop, an interrupt reopens. ADK would ignore a second decision."""
        events = self._history.events
        for one in _calls_in(events):
            if one.interrupt_id in decided and one.answered_at is not None and not one.is_overtaken:
                later = events[one.answered_at :]
                if not any(event.content and event.content.role == "model" for event in later):
                    del events[one.answered_at :]

    def _can_follow(self, approval: runlog.Approval, one: _Call | None) -> bool:
        """An approved call must be able to run, or have run before its interrupt has reopened."""
        if not one or one.call.name != approval.name:
            return False
        if one.waits and not self._history.has_gone_on:
            return True
        if self._history.invocation > 1:  # the first one has checked it
            return True
        result = result_of(one.call, self._transcript)
        return result is not None and not has_mark(result, "denied", "interrupted")

    def _settle(self, one: _Call, approval: runlog.Approval | None) -> None:
        """Follows the table at the top."""
        result = result_of(one.call, self._transcript)
        is_first_try = self._history.invocation == 1 or one.answered_at is None
        if result and one.waits and has_mark(result, "denied"):  # a person can still take it back
            result = None
        if approval and is_first_try and (approval.is_approved or not result):
            self._answer(one, approval)
        elif result or one.answered_at is not None or not (one.request or _is_long_running(one)):
            self._close(one, result)
        else:
            self.are_waiting |= not one.is_overtaken

    def _answer(self, one: _Call, approval: runlog.Approval) -> None:
        assert one.request is not None
        assert one.request.args is not None
        if approval.is_approved:  # the tool gets what the approver has seen or chosen
            edit = approval.edited_arguments
            one.call.args = json.loads(approval.arguments) if edit is None else edit
            one.request.args["originalFunctionCall"]["args"] = one.call.args
        payload = approval.payload.get("payload") if isinstance(approval.payload, dict) else None
        response = {"confirmed": approval.is_approved, "payload": payload}
        answer = FunctionResponse(id=one.request.id, name=one.request.name, response=response)
        self._answers.append(Part(function_response=answer))
        self.decisions[str(one.call.id)] = approval

    def _close(self, one: _Call, result: Shown | None) -> None:
        place = one.event.model_dump(include={"author", "invocation_id", "branch", "isolation_scope", "node_info"})
        actions = EventActions(state_delta=self._history.finished_before.get(str(one.call.id), {}))
        content = Content(role="user", parts=[result_part(one.call, result)])
        self.closing_events.append(Event(content=content, actions=actions, **place))


def ask_for_approvals(run: runlog.Run[Any], events: list[Event], needs: Literal["write"] | None) -> None:
    """Raises an interrupt for each call of some events that waits for a confirmation."""
    for one in _calls_in(events):
        if one.waits and one.request:
            asked = (one.request.args or {})["toolConfirmation"]
            metadata = {"payload": asked["payload"]} if "payload" in asked else None
            run.interrupt(
                one.interrupt_id,
                reason="tool_call",
                message=_question(one.call, asked.get("hint")),
                tool_call_id=one.call.id,
                needs=needs,
                metadata=metadata,
            )


def _question(call: FunctionCall, hint: str | None) -> str:
    """A person must see what they approve, and ADK's own hint lacks the arguments."""
    question = f"Approve {call.name}({json.dumps(call.args or {}, ensure_ascii=False, default=str)})?"
    return f"{question}\n\n{hint}" if hint else question


def _is_long_running(one: _Call) -> bool:
    return one.call.id in (one.event.long_running_tool_ids or ())


def _calls_in(events: list[Event]) -> list[_Call]:
    calls: list[_Call] = []
    newest: dict[str | None, _Call] = {}  # by the id of the call, and by that of its request
    overtaken = 0
    for at, event in enumerate(events):
        if is_question(event):
            overtaken = len(calls)
        for call in event.get_function_calls():
            if call.name != REQUEST_CONFIRMATION_FUNCTION_CALL_NAME:
                calls.append(_Call(call, event))
                newest[call.id] = calls[-1]
            elif one := newest.get((call.args or {})["originalFunctionCall"]["id"]):
                one.request, newest[call.id] = call, one
        for result in event.get_function_responses():
            if not (one := newest.get(result.id)):
                continue
            if result.name == REQUEST_CONFIRMATION_FUNCTION_CALL_NAME:
                one.answered_at = at
            elif one.answered_at is not None or result.id not in event.actions.requested_tool_confirmations:
                one.has_result = True
    for one in calls[:overtaken]:
        one.is_overtaken = True
    return calls
