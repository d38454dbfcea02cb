"""Translates between the decisions of runlog and those of LangChain's HumanInTheLoopMiddleware.

The middleware pauses before tool calls with a *review request*, which covers either all tool calls of a reply or one
call. A frontend resumes it with a payload like `{"approved": true, "editedArgs": {...}}`. But the middleware expects
`{"decisions": [{"type": "approve"}, ...]}`, or for one call `{"type": "approve"}`. A payload may have either format.

Older versions of LangChain write a reviewer's edit into the model's message. Newer ones change the call on its way to
the tool, in Deep Agents only inside the tool's step. So `edit_of` finds the edit before the step begins.
"""

import json
from typing import Any

from langgraph.prebuilt.tool_node import ToolCallRequest

from ..._api_types import JsonObject
from ..._approval_payload import LANGCHAIN_TYPES, verdict_of
from ..._decisions import unclear_error
from ..._errors import RunlogError
from ..._events import parse_object
from .._message_lookup import field_of
from ._decision_consent import Decisions, are_equal, is_denial

EDITS = "hitl_edited_tool_calls"
"""The channel with the `name` and `args` of each edited call, by its id."""


def edit_of(request: ToolCallRequest, decisions: Decisions) -> JsonObject | None:
    """Returns the `name` and `args` that a reviewer has given a call.

    It ignores the changes of other middleware, because they can be secret.
    """
    call = request.tool_call
    edits: dict[str | None, JsonObject] = field_of(request.state, EDITS) or {}
    action = {"name": call["name"], "args": call["args"]}
    # After a review of one call, `request` has the edited call already. The call then equals the `edited_action` of a
    # decision of this run.
    is_edited_per_call = any(field_of(payload, "edited_action") == action for payload in decisions.values())
    return action if is_edited_per_call else edits.get(call["id"])


def review_in(interrupt: JsonObject) -> JsonObject | None:
    """Returns the review request in an interrupt's `message`, or None if the middleware has not raised it."""
    request = parse_object(str(interrupt.get("message"))) or {}
    return request if _is_about_all_calls(request) or _is_about_one_call(request) else None


def approval_for(interrupt_id: str, review: JsonObject, payload: Any) -> Any:
    """Returns a yes in the middleware's form. A denial and the middleware's own decisions stay as they are.

    `review` comes from the stored interrupt, so the approval covers the calls that the approver was shown. It raises
    RunlogError if the payload is unclear, if a call does not allow it, or if the middleware would ignore an edit.

    For example, for a review request that lists one call of the tool `pay` with the arguments `{"sum": 9}`:

    - `{"approved": true}` gains `"decisions": [{"type": "approve"}]`.
    - `{"approved": true, "editedArgs": {"sum": 5}}` gains a decision of the type `edit`, with these arguments.
    - `{"decisions": [{"type": "approve"}]}` and `{"approved": false}` stay as they are.
    - `{"editedArgs": {"sum": 5}}` raises, because it is unclear.
    """
    if is_denial(payload) or _only_looks_like_a_review(review):
        return payload  # `rejection_for` converts denials
    own_decisions = _own_decisions(review, payload)
    if verdict_of(payload) != "yes" and not _needs_the_middleware(own_decisions, payload):
        raise unclear_error(interrupt_id)
    if own_decisions and len(own_decisions) != len(review.get("action_requests", [review])):
        raise unclear_error(interrupt_id)  # nothing says which decision is about which call
    fields = payload if isinstance(payload, dict) else {}
    _check_edit_spelling(interrupt_id, fields, has_own_decisions=bool(own_decisions))
    edited = fields.get("editedArgs")
    if own_decisions:
        # The payload is passed on unchanged, and the middleware ignores `editedArgs`. So it needs the same edit.
        if edited is not None and not _has_edit(own_decisions, edited):
            raise _edit_not_supported(interrupt_id, 'but neither the same edit nor only {"approved": true}')
        return payload
    if _is_about_one_call(review):
        # This request does not list the allowed decisions, so LangGraph checks them.
        return fields | _decision(interrupt_id, review, edited)
    return _approval_for_all_calls(interrupt_id, review, fields, edited)


def changes_a_call(review: JsonObject, resume_value: Any) -> bool:
    """Returns whether a result of `approval_for` gives the middleware an edit."""
    return any(decision["type"] == "edit" for decision in _own_decisions(review, resume_value))


def _approval_for_all_calls(interrupt_id: str, review: JsonObject, payload: JsonObject, edited: Any) -> JsonObject:
    """Adds a decision for each call of a review request to an approval. `edited` is its `editedArgs`, or None."""
    calls, allowed = review["action_requests"], _allowed_decisions(review)
    if edited is not None and len(calls) != 1:
        raise _edit_not_supported(interrupt_id, f"but the interrupt has {len(calls)} calls")
    decisions = [_decision(interrupt_id, call, edited) for call in calls]
    for call, decision in zip(calls, decisions, strict=True):
        if decision["type"] in allowed.get(call["name"], ()):
            continue
        if decision["type"] == "edit":
            raise _edit_not_supported(interrupt_id, f"but the tool {call['name']} allows no edit")
        cause = f"The tool {call['name']} allows no approval, so no call of the interrupt {interrupt_id} has run."
        raise RunlogError("approval_not_allowed", f"{cause} Send LangChain's decisions, or deny the calls.")
    return payload | {"decisions": decisions}  # `approved` stays, as a user's node may read it


def rejection_for(request: Any, payload: Any) -> Any:
    """Converts a cancel or a denial to the middleware's format. For other requests, it returns the payload."""
    if not isinstance(request, dict) or _own_decisions(request, payload):
        return payload  # the middleware's own rejections can have messages
    if _is_about_all_calls(request):
        return {"decisions": [{"type": "reject"} for _ in request["action_requests"]]}
    return {"type": "reject"} if _is_about_one_call(request) else payload


def _own_decisions(review: JsonObject, payload: Any) -> list[JsonObject]:
    """Returns the decisions of a payload in the form that the middleware takes for this request, or an empty list."""
    decisions = [payload] if _is_about_one_call(review) else field_of(payload, "decisions")
    is_valid = isinstance(decisions, list) and all(field_of(one, "type") in LANGCHAIN_TYPES for one in decisions)
    return decisions if is_valid else []


def _needs_the_middleware(own_decisions: list[JsonObject], payload: Any) -> bool:
    """Returns whether a payload says more than yes or no: it edits a call, responds for it, or differs by call."""
    if not own_decisions or verdict_of({"decisions": own_decisions}) != "unclear":
        return False
    return payload.get("approved", True) is True  # any other value contradicts the decisions


def _allowed_decisions(review: JsonObject) -> dict[str, list[str]]:
    """Returns the allowed types of decisions by the name of the tool, for a request about all calls."""
    return {config["action_name"]: config["allowed_decisions"] for config in review["review_configs"]}


def _only_looks_like_a_review(review: JsonObject) -> bool:
    """Returns whether a user's node has raised a request that has the field names of the middleware's."""
    try:
        if _is_about_all_calls(review):
            _allowed_decisions(review)
    except (KeyError, TypeError):
        return True
    return False


def _has_edit(own_decisions: list[JsonObject], edited: Any) -> bool:
    """Returns whether the only decision is an edit with these arguments."""
    match own_decisions:
        case [{"type": "edit", "edited_action": {"args": args}}]:
            return _are_same_arguments(args, edited)
    return False


def _are_same_arguments(first: Any, second: Any) -> bool:
    """Compares JSON values, and treats 900.0 as equal to 900, because a JavaScript frontend returns it like that."""

    def by_value(digits: str) -> int | float:
        number = float(digits)
        return int(number) if number.is_integer() else number

    def normalized(value: Any) -> Any:
        return json.loads(json.dumps(value), parse_float=by_value)

    return are_equal(normalized(first), normalized(second))


def _check_edit_spelling(interrupt_id: str, payload: JsonObject, *, has_own_decisions: bool) -> None:
    """Raises RunlogError for an edit that nothing reads. The tool would run with the original arguments."""
    # In LangChain's form, the middleware reads `edited_action`. No form has `edited_args`.
    unread = ("edited_args",) if has_own_decisions else ("edited_args", "edited_action")
    for field in unread:
        if payload.get(field) is not None:
            cause = f"The decision about the interrupt {interrupt_id} has {field}, which the middleware would ignore."
            remedy = 'Send the arguments as editedArgs, beside {"approved": true}.'
            raise RunlogError("edit_not_supported", f"{cause} {remedy}")


def _decision(interrupt_id: str, call: JsonObject, edited: Any) -> JsonObject:
    """Returns the middleware's decision for an approved call: `edit` if the arguments differ, else `approve`."""
    if edited is None or _are_same_arguments(edited, call.get("args")):
        return {"type": "approve"}
    if not isinstance(edited, dict):
        raise _edit_not_supported(interrupt_id, "which are no object")
    return {"type": "edit", "edited_action": {"name": call["name"], "args": edited}}


def _edit_not_supported(interrupt_id: str, why: str) -> RunlogError:
    cause = f"The decision about the interrupt {interrupt_id} has editedArgs, {why}."
    return RunlogError("edit_not_supported", f"{cause} Approve without them, or send LangChain's decisions.")


def _is_about_all_calls(request: JsonObject) -> bool:
    return request.keys() >= {"action_requests", "review_configs"}


def _is_about_one_call(request: JsonObject) -> bool:
    has_fields = request.keys() >= {"tool_call_id", "name", "args", "description"}
    return has_fields and request.get("type") == "tool_approval"
