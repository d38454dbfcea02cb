"""Decides what becomes of the tool calls in the history that have no result yet.

Pydantic AI wants a result or a decision for each call of the last reply, and runs no older one. For such a call:

    this run approves it                   it runs, and `run.tool` knows what an earlier run has done with it
    the transcript has its result          the model gets that, as from the frontend
    its tool has failed, or was cut off    it is closed
    this run denies it                     the model gets the denial
    a person or the frontend is asked      it waits, unless the user has gone on
    none of these                          it is closed

The model reads that a closed call was interrupted. If its tool can have begun, it also gets a warning.
"""

import re
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from typing import Any, cast

from pydantic_ai import (
    DeferredToolRequests,
    DeferredToolResults,
    ModelMessage,
    ModelRequest,
    ModelResponse,
    ToolApproved,
    ToolCallPart,
    ToolDenied,
    ToolReturnPart,
)
from pydantic_ai.messages import RetryPromptPart, repair_messages

import runlog

from ._history import History, Shown, load

EFFECT_WARNING = "It may have taken effect all the same: check before making it again."
_SUFFIX = re.compile(r"(--r?\d+)+$")  # with which a transcript makes a repeated id unique


class OpenCalls:
    """The history and the decisions with which an agent begins."""

    def __init__(
        self,
        history: History,
        transcript: list[Shown],
        interrupts: list[runlog.Interrupt],
        approvals: list[runlog.Approval],
    ) -> None:
        self._transcript = _Transcript(transcript)
        self._deferred, self._unapproved = history.deferred, history.unapproved
        self._asked = [str(one["interrupt"].get("toolCallId")) for one in interrupts if one["status"] == "pending"]
        self.results = DeferredToolResults()
        self.edits: dict[str, dict[str, Any]] = {}
        self.waiting = DeferredToolRequests()
        self.shown: set[str] = set()
        """The calls that get their result in this run, and that readers know."""

        at = max((at for at, one in enumerate(history.messages) if isinstance(one, ModelResponse)), default=-1)
        self.messages = self._with_late_results(history.messages[: at + 1])
        requests = history.messages[at + 1 :]
        reply = self.messages[-1] if self.messages else None
        calls = reply.tool_calls if isinstance(reply, ModelResponse) else []
        decided = {call.tool_call_id: one for one in approvals if (call := _call_with_id(one.call_id, calls))}
        for approval in approvals:
            is_of_earlier_reply = approval not in decided.values()
            if approval.is_approved and is_of_earlier_reply and not self._has_run(approval, history.messages):
                raise approval.fail_as_outdated()
        if calls:
            self.messages += self._requests_after(calls, requests, decided)
        else:
            self.messages += requests

    @property
    def are_waiting(self) -> bool:
        """Whether a call of the last reply still waits, so that the model cannot go on."""
        return bool(self.waiting.calls or self.waiting.approvals)

    def without_placeholders(self, messages: list[ModelMessage]) -> list[ModelMessage]:
        """Removes the results with which the waiting calls have passed Pydantic AI's check."""
        at = max(at for at, one in enumerate(messages) if isinstance(one, ModelResponse))
        ids = {call.tool_call_id for call in (*self.waiting.calls, *self.waiting.approvals)}
        return messages[: at + 1] + _without(messages[at + 1 :], lambda part: part.tool_call_id in ids)

    def _requests_after(
        self, calls: list[ToolCallPart], requests: list[ModelMessage], decided: dict[str, runlog.Approval]
    ) -> list[ModelMessage]:
        def is_void(part: ToolReturnPart) -> bool:
            """A person can take a denial back until the model has replied."""
            approval = decided.get(part.tool_call_id)
            is_taken_back = part.outcome == "denied" and approval is not None and approval.is_approved
            return part.outcome == "interrupted" or is_taken_back

        requests = _without(requests, is_void)
        parts = [part for request in requests for part in request.parts]
        finished = {part.tool_call_id for part in parts if isinstance(part, ToolReturnPart | RetryPromptPart)}
        has_gone_on = self._transcript.has_user_message_after(calls)
        results = [
            result
            for call in calls
            if call.tool_call_id not in finished
            and (result := self._settle(call, decided.get(call.tool_call_id), has_gone_on))
        ]
        return [ModelRequest(results), *requests] if results else requests

    def _settle(self, call: ToolCallPart, approval: runlog.Approval | None, has_gone_on: bool) -> ToolReturnPart | None:
        """Follows the table at the top. It returns a result for the history, unless there is a decision."""
        id, has_result = call.tool_call_id, self._transcript.result_of(call) is not None
        if approval and approval.is_approved:
            self._unapproved.discard(id)
            self._decide(id, ToolApproved(override_args=approval.edited_arguments))
            if approval.edited_arguments is not None:
                self.edits[id] = approval.edited_arguments
            return None
        if has_result:
            return self._transcript.real_result_of(call) or _closing(call, warns=id not in self._unapproved)
        if approval:
            self._decide(id, ToolDenied(approval.reason) if approval.reason else ToolDenied())
            return None
        if not has_gone_on and any(_call_with_id(asked, [call]) for asked in self._asked):
            self.waiting.approvals.append(call)
        elif not has_gone_on and id in self._deferred:
            self.waiting.calls.append(call)
        return _closing(call, warns=id not in self._unapproved | self._deferred)

    def _decide(self, id: str, decision: ToolApproved | ToolDenied) -> None:
        self.results.approvals[id] = decision
        self.shown.add(id)

    def _has_run(self, approval: runlog.Approval, history: list[ModelMessage]) -> bool:
        """After a failure, an interrupt reopens although the model may have got the call's result."""
        call = ToolCallPart(approval.name, tool_call_id=_SUFFIX.sub("", approval.call_id))
        for part in reversed([part for message in history for part in message.parts]):
            if isinstance(part, ToolReturnPart) and _call_with_id(part.tool_call_id, [call]):
                return part.outcome not in ("denied", "interrupted")
        return (result := self._transcript.real_result_of(call)) is not None and result.outcome != "denied"

    def _with_late_results(self, messages: list[ModelMessage]) -> list[ModelMessage]:
        """The result of a deferred call can come after a later turn has closed the call."""

        def updated(part: Any) -> Any:
            if not (isinstance(part, ToolReturnPart) and part.outcome == "interrupted"):
                return part
            call = ToolCallPart(part.tool_name, tool_call_id=part.tool_call_id)
            return (part.tool_call_id in self._deferred and self._transcript.real_result_of(call)) or part

        if not self._deferred:
            return messages
        return [
            replace(one, parts=[*map(updated, one.parts)]) if isinstance(one, ModelRequest) else one for one in messages
        ]


class _Transcript:
    """Finds the calls of the history in the transcript. If a model repeats an id, the newest call counts."""

    def __init__(self, messages: list[Shown]) -> None:
        self._messages = messages
        self._results = {message["toolCallId"]: message for message in messages if message["role"] == "tool"}
        self._calls: dict[tuple[str, str], tuple[int, Shown]] = {}
        for at, message in enumerate(messages):
            for call in message.get("toolCalls") or ():
                for id in (_SUFFIX.sub("", call["id"]), call["id"]):
                    self._calls[id, call["function"]["name"]] = at, call

    def result_of(self, call: ToolCallPart) -> Shown | None:
        found = self._calls.get((call.tool_call_id, call.tool_name))
        return self._results.get(found[1]["id"]) if found else None

    def real_result_of(self, call: ToolCallPart) -> ToolReturnPart | None:
        """Leaves out the fixed text of a tool that has failed or was cut off."""
        result = self.result_of(call)
        if not result or _marks_of(result) & {"failed", "interrupted"}:
            return None
        _, shown = self._calls[call.tool_call_id, call.tool_name]
        *_, request = load([{"id": "call", "role": "assistant", "toolCalls": [shown]}, result])
        part = next(part for part in request.parts if isinstance(part, ToolReturnPart))
        outcome = "denied" if "denied" in _marks_of(result) else part.outcome
        return replace(part, tool_call_id=call.tool_call_id, outcome=outcome)

    def has_user_message_after(self, calls: Iterable[ToolCallPart]) -> bool:
        places = (self._calls.get((call.tool_call_id, call.tool_name)) for call in calls)
        at = max((place[0] for place in places if place), default=-1)
        return any(message["role"] == "user" for message in self._messages[at + 1 :])


def _call_with_id(shown_id: str, calls: Collection[ToolCallPart]) -> ToolCallPart | None:
    """Finds a call by its id in the thread's transcript, which can have a suffix."""
    equal = [call for call in calls if call.tool_call_id == shown_id]
    alike = equal or [call for call in calls if _SUFFIX.sub("", call.tool_call_id) == _SUFFIX.sub("", shown_id)]
    return alike[0] if len(alike) == 1 else None


def _marks_of(result: Shown) -> set[str]:
    return {name for name, value in (result.get("metadata") or {}).items() if value is True}


def _closing(call: ToolCallPart, *, warns: bool) -> ToolReturnPart:
    """Returns the result that Pydantic AI gives a call that has none."""
    [part] = repair_messages([ModelResponse([call])])[-1].parts
    closing = cast(ToolReturnPart, part)
    return replace(closing, content=f"{closing.content} {EFFECT_WARNING}") if warns else closing


def _without(requests: list[ModelMessage], matches: Callable[[ToolReturnPart], bool]) -> list[ModelMessage]:
    """Removes some results, and the requests that had nothing else."""
    kept: list[ModelMessage] = []
    for request in requests:
        assert isinstance(request, ModelRequest)
        if parts := [part for part in request.parts if not (isinstance(part, ToolReturnPart) and matches(part))]:
            kept.append(replace(request, parts=parts, state="complete"))
    return kept
