"""The types with which a durable tool finds the model's tool call that it serves.

A "tool call" is what a model's reply asks for. An "invocation" is one call of the tool's Python function by a library.
The search takes a `ToolInvocation`, and returns a `ToolStep`.
"""

import json
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, NamedTuple

from ..._api_types import JsonObject
from ..._errors import RunlogError
from ..._steps._scope import escape_step_name
from ..._values._typed_json_encoding import to_json
from .._request_recognition import digest
from ._earlier_tool_calls import EarlierCall
from ._expected_tool_calls import ExpectedCall
from ._tool_argument_similarity import Distance, distance, fingerprint_of, leaves_of

CALL_ID = "tool_call_id"  # a parameter in LangChain, and an attribute of the context in OpenAI Agents and Pydantic AI
ID_ADVICE = f"Pass the id of the call as {CALL_ID}"


class ToolStep(NamedTuple):
    """The step as which an invocation runs."""

    name: str
    call_id: str | None
    """The tool call that gets the step's result. None if the result is not part of the conversation."""
    copied_result: JsonObject | None = None
    """Set if the tool has run before it was durable. The invocation then gets this result, and begins no step."""


class ToolInvocation:
    """One call of a tool's function."""

    def __init__(self, name: str, arguments: dict[str, Any]) -> None:
        self.name = name
        self.call_id: str | None = None
        """The id of the tool call, if the library has passed it."""
        self.has_id_argument = isinstance(arguments.get(CALL_ID), str)
        """Whether the id is an argument of its own, as a program's own loop passes it, and no part of a context."""
        json_arguments: dict[str, Any] = {}
        for parameter, value in arguments.items():
            call_id = value if parameter == CALL_ID else getattr(value, CALL_ID, None)
            if isinstance(call_id, str):
                self.call_id = call_id
            elif parameter not in ("self", "cls"):
                with suppress(TypeError, ValueError):  # a value that is not JSON cannot come from a model
                    json_arguments[parameter] = to_json(value)
        self.arguments = json_arguments
        """The arguments that can come from a model, as JSON values."""
        self.leaves = leaves_of(json_arguments)
        """The scalar values in the arguments, with their names."""
        arguments_digest = digest(json.dumps(json_arguments, sort_keys=True))
        self.standalone_step = ToolStep(escape_step_name(f"call:{name}:{arguments_digest}"), call_id=None)
        """The step as which it runs if no tool call matches."""

    def distance_to(self, call: ExpectedCall | EarlierCall) -> Distance:
        """Compares the arguments with those of a tool call."""
        return distance(self.leaves, leaves_of(call.arguments))


def are_interchangeable(calls: Iterable[ExpectedCall | EarlierCall]) -> bool:
    """Returns whether tool calls have the same name and the same arguments."""
    return len({fingerprint_of(call.name, call.arguments) for call in calls}) <= 1


def not_approved_error(call_id: str, interrupt_state: str | None) -> RunlogError:
    """Returns the error for an invocation whose tool call lacks its approval."""
    advice = "Call its tool only in the run that has the approval"
    return RunlogError("not_approved", f"The question about the call {call_id} is {interrupt_state}. {advice}.")
