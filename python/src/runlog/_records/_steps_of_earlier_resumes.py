"""The steps of earlier runs that resumed the same interrupts as this run, and then did not complete.

For example, a run executes an approved tool call and then fails. If the call is approved again, its effect must not
happen twice. So the new run continues the steps of the failed one. The runlog node selects and prepares these steps.
"""

import json
from collections.abc import Container, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from .._api_types import JsonObject, ThreadRecord
from .._cluster._nodes import Nodes
from .._cluster._run_reads import read_event
from .._cluster._step_record_reads import record_content
from .._events import HELD, HELD_VALUE, TOOL_ERROR, TOOL_FAILED, WITHHELD
from ._scope_history import name_of, scope_of
from ._text_deduplication import with_texts

# The fields of a record that `copy_of_outcome` copies.
_OUTCOME = ("value", HELD_VALUE, "error", "interrupted", "notes", "context", "shape", "code", "cause", "stack", "runId")
_OUTCOME_OF_WAITS = ("unset", "dismissed")  # of a child, and of a race


class StepOrigin(NamedTuple):
    """The run in which a step first began, and its name there. The step's idempotency key comes from these."""

    run_id: str
    name: str


class EarlierStep:
    """A step of an earlier run. The runlog node returns it in the field `earlier`, beside the step records."""

    def __init__(self, item: JsonObject) -> None:
        self.run_id: str = item["runId"]
        self.name: str = item["name"]
        """The step's name in the run in which it first began. Its idempotency key comes from `run_id` and `name`."""
        self.call_id: str | None = item.get("toolCallId")
        """For a tool: the id of its tool call, as the transcript has it. None for other steps."""
        self.original_id: str | None = item.get("originalId")
        """The id of the tool call in events, if it differs from `call_id`."""
        self.has_result_in_branch = bool(item.get("answered"))
        """Whether the conversation before this run has a result for the tool call."""
        self.is_kept = bool(item.get("kept"))
        """Whether the outcome counts even if the step may repeat, as in a retry."""
        self.records = _without_last_cancels([with_content(stored) for stored in item.get("records") or ()])
        """The step's records. For a tool, this includes the records of the steps inside it."""
        self.result = _without_held_outcome(item.get("result"), self.outcome)
        """The TOOL_CALL_RESULT that the earlier run has stored, if the conversation lacks it."""

    @property
    def outcome(self) -> JsonObject | None:
        """The record with which the step has ended, or None if it was cut off."""
        return next((record for record in reversed(self.records) if record.get("step") == self.name), None)

    @property
    def original_error(self) -> str | None:
        """The text that `result` hides from readers."""
        outcome = self.outcome or {}
        hides_error = self.result is not None and self.result["content"] == TOOL_FAILED
        return outcome.get(TOOL_ERROR, outcome.get("error")) if hides_error else None

    @property
    def is_of_graph(self) -> bool:
        """Whether the integration with LangGraph has stored the step."""
        return any("call" in record or "graph" in record for record in self.records)

    def copy_of_outcome(self, name: str) -> JsonObject | None:
        """Returns a self-contained copy of the step's outcome, for the step `name` of this run."""
        return _copy_of(self.outcome, name) if self.outcome else None

    def records_under(self, name: str) -> list[JsonObject]:
        """Returns the records as if the step had another name."""
        renamed = []
        for record in self.records:
            copy = dict(record)
            for field in ("begin", "step", "cancelled", "retry"):
                if field in record:
                    inner_path = record[field][len(self.name) :]
                    copy[field] = name + inner_path
            renamed.append(copy)
        return renamed


class EarlierSteps:
    """The earlier steps of one run."""

    def __init__(self, items: Sequence[JsonObject] = ()) -> None:
        steps = [EarlierStep(item) for item in items]
        self.tools = [step for step in steps if step.call_id is not None]
        self.function_steps = {step.name: step for step in steps if step.call_id is None}
        """The steps outside tools, by their names."""
        self.reached: set[str] = set()
        """The names of the kept steps that this host has called."""
        self.continued_tools: dict[str, EarlierStep] = {}
        """The tools that steps of this run continue, by the names of these steps."""

    def tool(self, call_id: str) -> EarlierStep | None:
        """Returns the earlier tool for a tool call, unless a step of this run continues that tool already."""
        free = [step for step in self.tools if step not in self.continued_tools.values()]
        # Prefer a match with the transcript's id of the tool call. Fall back to its original id.
        by_id = [step for step in free if step.call_id == call_id]
        by_original_id = [step for step in free if step.original_id == call_id]
        # An interrupt names its call by the id in the whole thread, which has a suffix if another branch has used it.
        by_name = [step for step in free if unquote(step.name.rpartition("/")[2]) == f"tool:{call_id}#1"]
        return next(iter(by_id or by_original_id or by_name), None)

    def has_kept_step_beyond(self, finished: Container[str]) -> bool:
        """Returns whether this run has yet to reach a kept step. Earlier hosts of the run have `finished` some."""

        def is_passed(name: str) -> bool:
            return name in self.reached or name in finished or ("/" in name and is_passed(name.rpartition("/")[0]))

        return any(step.is_kept and not is_passed(name) for name, step in self.function_steps.items())

    def origin_of(self, name: str) -> StepOrigin | None:
        """Returns the run and the name with which a step of this run first began, if that was an earlier run.

        For example, the step `tool:c1#2` of this run continues `tool:c1#1` of the run `r1`. Then the origin of
        `tool:c1#2/pay#1` is `r1` with the name `tool:c1#1/pay#1`.
        """
        for tool_step in sorted(self.continued_tools, key=len, reverse=True):  # the innermost tool first
            # The step is that tool, or a step inside it.
            if f"{name}/".startswith(f"{tool_step}/"):
                tool = self.continued_tools[tool_step]
                return StepOrigin(tool.run_id, tool.name + name[len(tool_step) :])
        return StepOrigin(self.function_steps[name].run_id, name) if name in self.function_steps else None

    def add_results(self, messages: list[JsonObject]) -> None:
        """Inserts the tool results that a conversation lacks, each after its tool call."""
        for step in self.tools:
            if not step.result:
                continue
            index = _index_for_result(messages, step.call_id)
            message = {"id": step.result["messageId"], "role": "tool", "toolCallId": step.call_id}
            message |= {name: step.result[name] for name in ("content", "metadata") if name in step.result}
            messages.insert(index, message)


async def read_outcome(nodes: Nodes, stored: ThreadRecord, name: str) -> JsonObject:
    """Returns a self-contained copy of an outcome of another run, for the step `name` of this run."""
    outcome = record_content(stored)
    if "result" in outcome:  # the event before it has the value
        outcome = outcome | {"content": (await read_event(nodes, stored["runId"], stored["offset"] - 1))["content"]}
    return _copy_of(outcome, name)


def _without_held_outcome(result: JsonObject | None, record: JsonObject | None) -> JsonObject | None:
    """If a tool has stored no result, the node makes one from the step's value. Readers must not get a held value."""
    value = record.get("value") if record else None
    if not result or not isinstance(value, dict) or HELD not in value:
        return result
    # A tool that has paused for an approval of its inner agent has not finished.
    return None if "paused" in value[HELD] else result | {"content": WITHHELD}


def _copy_of(outcome: JsonObject, name: str) -> JsonObject:
    copied = {"step": name} | {field: outcome[field] for field in (*_OUTCOME, *_OUTCOME_OF_WAITS) if field in outcome}
    return copied | {"value": value_of(outcome)} if "result" in outcome else copied


def value_of(record: JsonObject) -> object:
    """Returns what a tool has returned. Its record has the result's `content`, and `result` says if that is JSON."""
    return json.loads(record["content"]) if record["result"] == "json" else record["content"]


def with_content(stored: JsonObject) -> JsonObject:
    """Returns a record of another run, completed with the data that only its events contain."""
    record: JsonObject = stored["event"]
    # With `emitted`, the value refers to texts in the events. With `result`, the last event has the tool's value.
    if "emitted" in record:
        return record | {"value": with_texts(record["value"], stored["events"])}
    return record | {"content": stored["events"][-1]["content"]} if "result" in record else record


def _index_for_result(messages: list[JsonObject], call_id: str | None) -> int:
    """Returns the index behind the last message with a call, and behind the results that follow that message."""
    index = len(messages)
    for position, message in enumerate(messages):
        for call in message.get("toolCalls") or ():
            if call["id"] == call_id:
                index = position + 1
    while index < len(messages) and messages[index]["role"] == "tool":
        index += 1
    return index


def _without_last_cancels(records: list[JsonObject]) -> list[JsonObject]:
    """Removes each `cancelled` record after which no step has begun in the same scope.

    Cancelling a tool also cancels the steps inside it. Their `cancelled` records would make this run treat them as
    cancelled, too. Without these records, they count as cut off, as after a crash.

    For example, one scope has `begin a, cancelled a, begin b, cancelled b`. Only the last record is removed.
    """
    last_begins = {scope_of(record["begin"]): n for n, record in enumerate(records) if "begin" in record}
    return [
        record
        for n, record in enumerate(records)
        if "cancelled" not in record or n < last_begins.get(scope_of(name_of(record)), 0)
    ]
