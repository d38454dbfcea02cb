"""The step of a guardrail: its name, and its value.

The value has the guardrail's verdict. But a guardrail can also change its *subject* in place, and allow it. The SDK
then goes on with the changed object. A new host skips the guardrail, so the value must have that change, too.

| guardrail of      | verdict              | name of the step          | subject      | the stored `change`        |
| an agent's input  | `tripwire_triggered` | `%guardrail:NAME`         | the input    | the parts that differ      |
| an agent's output | `tripwire_triggered` | `%guardrail:NAME`         | final output | the parts that differ      |
| a tool's input    | `behavior`           | `%guardrail:NAME:CALL_ID` | none         |                            |
| a tool's output   | `behavior`           | `%guardrail:NAME:CALL_ID` | the output   | the whole output, as below |

A new host can have only the text of a tool's output, which it could not change in place. So there the replayed tool
returns the changed output at once.
"""

import json
from collections import Counter
from typing import Any

from agents import FunctionTool

from .._api_types import JsonObject
from .._context._change_tracker import check_size, context_lost
from .._context._diff_application import apply_changes
from .._context._snapshot import snapshot
from .._context._snapshot_diff import changes_between
from .._context._values import Unstorable
from .._events import object_in, to_text
from .._steps._execution import Execution
from .._steps._scope import escape_step_name
from ._invoke_state import Invocation
from ._tool_output_codec import format_of, storable, types_for_guardrails

# With a change, the verdict is in this field. Hosts that know no changes miss the field `verdict`, and raise. Otherwise
# they would go on with what the guardrail has masked.
_VERDICT_WITH_CHANGE = "verdictWithChange"


def step_name_of(label: str, call_id: str | None) -> str:
    """Returns the name of a guardrail's step. In the names of the user's steps, `%` is escaped."""
    name = f"%guardrail:{escape_step_name(label)}"
    return name if call_id is None else f"{name}:{escape_step_name(call_id)}"


def value_with(verdict: Any, change: JsonObject | None) -> JsonObject:
    """Returns the fields of the step's value for a verdict and a change."""
    return {_VERDICT_WITH_CHANGE: verdict, "change": change} if change else {"verdict": verdict}


def verdict_in(value: JsonObject) -> Any:
    """Returns the verdict in the value of a step."""
    return value[_VERDICT_WITH_CHANGE if "change" in value else "verdict"]


class AgentSubject:
    """The input or the final output of an agent, before its guardrail runs."""

    def __init__(self, subject: object) -> None:
        self._before = snapshot(subject)

    def change(self) -> JsonObject | None:
        """Returns what has changed since then."""
        try:
            changes = check_size(changes_between([self._before], snapshot(self._before.value)))
        except Unstorable as error:  # only a host that needs the change fails
            return {"lost": str(error)}
        return {"changes": changes} if changes else None


def restore_agent_subject(execution: Execution, label: str, subject: object, change: JsonObject) -> None:
    """Repeats the change of an `AgentSubject`. If that is impossible, the run fails."""
    try:
        if "lost" in change:
            raise Unstorable(change["lost"])
        apply_changes(subject, change["changes"])
    except Exception as error:
        raise execution.fail(context_lost(f"guardrail {label}", error, subject="what it has checked")) from error


class ToolSubject:
    """The output of a tool, before its guardrail runs."""

    def __init__(self, tool: FunctionTool, output: Any) -> None:
        self._tool, self._output = tool, output
        self._before = self._as_text()

    def change(self) -> JsonObject | None:
        """If the output has changed, returns its `output` and its types as in an `Outcome`, and its `format`."""
        now = self._as_text()
        return None if now == self._before else json.loads(now)

    def _as_text(self) -> str:
        json_output = storable(self._tool, self._output)  # this can be the output itself, and so is no snapshot
        types = types_for_guardrails(self._output, json_output)
        return to_text({"output": json_output, "format": format_of(self._output, json_output), **types})


def recorded_output_change(invocation: Invocation, tool: FunctionTool, call_id: str) -> JsonObject | None:
    """Returns the last change of a `ToolSubject` in the records that the guardrails of a call are about to replay."""
    execution, change = invocation.execution, None
    uses: Counter[str] = Counter()  # several guardrails can have one name
    for guardrail in tool.tool_output_guardrails or ():
        name = invocation.prefix + step_name_of(guardrail.get_name(), call_id)
        record = execution.journal.finished.get(execution.scopes.upcoming_name(name, skip=uses[name]), {})
        uses[name] += 1
        value = object_in(record, "value")
        if value and verdict_in(value)["type"] != "allow":
            break  # the SDK skips the rest. Their records are about a later call with the same id
        change = value.get("change", change)
    return change
