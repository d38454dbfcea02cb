"""What this package must know about LangChain's HumanInTheLoopMiddleware.

Older versions write a reviewer's edit into the model's message. Newer ones keep that message, and change the call on
its way to the tool. Deep Agents put the middleware last, so that happens only inside the tool's step.
"""

from typing import Any

from langgraph.prebuilt.tool_node import ToolCallRequest

from .._events import Json, parse_object
from ._answers import Answers, consent_in
from ._messages import member_of

EDITS = "hitl_edited_tool_calls"
"""The channel with the `name` and `args` of each edited call, by its id."""


def edit_of(request: ToolCallRequest, answers: Answers) -> Json | None:
    """Returns the `name` and `args` that a reviewer has given a call. What other middleware changes can be secret."""
    call = request.tool_call
    edits: dict[str | None, Json] = member_of(request.state, EDITS) or {}
    action = {"name": call["name"], "args": call["args"]}
    is_edited_per_call = any(member_of(answer, "edited_action") == action for answer in answers.values())
    return action if is_edited_per_call else edits.get(call["id"])


def is_review(interrupt: Json) -> bool:
    """Returns whether the middleware has raised an interrupt. Its calls are in the `message`, not in `toolCallId`."""
    question = parse_object(str(interrupt.get("message"))) or {}
    return _is_about_all_calls(question) or _is_about_one_call(question)


def refusal_for(question: Any, answer: Any) -> Any:
    """Returns what a question gets after a cancel or a refusal. The middleware reads only its own forms."""
    if not isinstance(question, dict):
        return answer
    if _is_about_all_calls(question):
        if consent_in({"decisions": member_of(answer, "decisions")}) is False:
            return answer  # its rejections can have messages
        return {"decisions": [{"type": "reject"} for _ in question["action_requests"]]}
    if _is_about_one_call(question):
        return answer if member_of(answer, "type") == "reject" else {"type": "reject"}
    return answer


def _is_about_all_calls(question: Json) -> bool:
    return question.keys() >= {"action_requests", "review_configs"}


def _is_about_one_call(question: Json) -> bool:
    has_fields = question.keys() >= {"tool_call_id", "name", "args", "description"}
    return has_fields and question.get("type") == "tool_approval"
