"""The journal: what the earlier hosts of a run have stored, indexed by step name.

A new host executes the agent from its start, and looks up each step here. Say that the log has these records:

    {"begin": "plan#1"}  {"step": "plan#1", "value": 7}      `plan#1` is finished, and does not run again.
    {"begin": "pay#1"}   {"retry": "pay#1"}                  The first attempt of `pay#1` has failed.
    {"begin": "pay#1"}                                       The second was cut off: its host has died.

A `step` record is an *outcome*: a value, an error, or `interrupted`. A step can also end with a `cancelled` record.
`outer#1/inner#2` is the second call of `inner` in the scope `outer#1/`. A step named `tool:…` executes a tool call.

The records of two kinds of other runs count, too:

- *Retried runs* are the failed runs that this run retries. Their outcomes can be *optional*: the agent gets them if it
  calls the step again, but it need not call it.
- *Earlier runs* have resumed the same interrupts, such as an approval, and have not completed. This run continues
  their tools.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._api_types import JsonObject
from .._cluster._step_record_reads import StepRecords
from .._events import HELD_RESULT
from ._failures import is_unstored
from ._held_result_guard import GUARD_NAME
from ._scope_history import TimedRecord, name_of, scope_of
from ._step_callers import StepCallers
from ._steps_of_earlier_resumes import EarlierStep, EarlierSteps, with_content

# What comes from retried runs has no offset in this run. With these, it precedes all real offsets, and
# `_is_call_of_this_run` is false for a tool that a retried run has begun.
_RETRIED_RECORD_OFFSET = -2
_RETRIED_CALL_OFFSET = -1


@dataclass
class Journal:
    """The state of a run at the moment when this host got it. `_journal_reading.py` builds it from the log."""

    # The input.
    first_input: JsonObject | None = None
    """The input with which the work began, if known.

    It is read only for a run that resumes an interrupt, and for a child that `run.defer` has created.
    """
    first_unset: object = None
    """The fields of `first_input` that its sender has left unset, as pydantic tracks them."""
    started: JsonObject | None = None
    """The RUN_STARTED event."""

    # The steps.
    records_by_scope: defaultdict[str, list[TimedRecord]] = field(default_factory=lambda: defaultdict(list))
    """The records of the steps in each scope, by the prefix of their names."""
    attempt_counts: Counter[str] = field(default_factory=Counter)
    begin_records: dict[str, JsonObject] = field(default_factory=dict)
    """The newest `begin` record of each step."""
    callers: StepCallers = field(default_factory=StepCallers)
    """The tasks that have called the steps of scopes with parallel tasks."""
    retry_counts: Counter[str] = field(default_factory=Counter)
    """The number of attempts of each step that have ended with a `retry` record."""
    retry_times: dict[str, int] = field(default_factory=dict)
    """When the next attempt is due, for each step that is between two attempts."""
    finished: dict[str, JsonObject] = field(default_factory=dict)
    """The outcome of each finished step. The outcome of a tool also has the `content` of its result."""
    cancelled: dict[str, JsonObject] = field(default_factory=dict)
    """The record of each step that the agent has cancelled."""
    has_turns: bool = False
    """Whether the optional outcomes have a `turn`, the number with which the node gives their order."""
    has_graph: bool = False
    """Whether the run has records of LangGraph."""
    earlier_steps: EarlierSteps = field(default_factory=EarlierSteps)
    """The steps of earlier runs, which this run continues."""

    # The messages and tool calls.
    withdrawals: dict[tuple[str, str], JsonObject] = field(default_factory=dict)
    """For each message and tool call that has no end event, the event that withdraws it. The key is (kind, id)."""
    has_result_by_call_id: dict[str, bool] = field(default_factory=dict)
    retried_calls: set[str] = field(default_factory=set)
    """The ids in `has_result_by_call_id` that belong to retried runs."""
    retried_results: set[str] = field(default_factory=set)
    """The ids of the calls to which retried runs have given results."""
    held_results: dict[str, JsonObject] = field(default_factory=dict)
    """By call id: the record of each result that readers lack, because a hook can still mask it."""

    # What must not be counted or stored twice.
    usage: list[JsonObject] = field(default_factory=list)
    """The tokens of each model call of this run, on all hosts."""
    ended_model_calls: set[str] = field(default_factory=set)
    """The ids of the model calls that have their record with `usage`."""
    instruction_digests: set[str] = field(default_factory=set)
    """The digests of the instructions that this run has stored."""
    published_keys: set[str] = field(default_factory=set)
    """The keys under which events were published outside steps, so that no host appends them again."""

    # What has happened to the earlier hosts.
    takeovers: int = 0
    """The number of hosts in a row that died without finishing a step."""
    cut_offs: int = 0
    """How many serverless hosts have run out of time since the last finished step."""
    releases_to_wait: int = 0
    """How often a host has released the run because it only waited. Such a change of host is not a takeover."""
    first_read_at: float = math.inf
    """The monotonic time at which the first records arrived. It is the start of the replay."""

    # For each step: the number of its last attempt that is known to have failed.
    _last_failed_attempts: Counter[str] = field(default_factory=Counter)
    # The inner steps that have failed on this host, and that the next attempt of their outer step runs again.
    _failed_here: set[str] = field(default_factory=set)
    _first_begin_offset_by_step: dict[str, int] = field(default_factory=dict)
    _first_start_offset_by_call_id: dict[str, float] = field(default_factory=dict)
    _last_event_offset_by_call_id: dict[str, float] = field(default_factory=dict)

    @property
    def resumes_interrupts(self) -> bool:
        """Whether the run resumes interrupts of an earlier run."""
        input = (self.started or {}).get("input")
        return isinstance(input, dict) and bool(input.get("resume"))

    def add_record(self, record: JsonObject, offset: int | None = None) -> str:
        """Records the begin, outcome, cancel or retry of a step, and returns the step's name.

        `offset` is None for a record that was not read from the log of this run.
        """
        name = name_of(record)
        if name == GUARD_NAME:
            return ""
        if "begin" in record:
            if offset is not None and _is_repeated_by_retry(self.finished.get(name, {})):
                self._forget_failure(name)  # a framework has retried the part around the step
            self.attempt_counts[name] = self.attempt_counts.get(name, 0) + 1
            self.begin_records[name] = record
            self.callers.add([record])
            self.retry_times.pop(name, None)
            if offset is not None:
                self._first_begin_offset_by_step.setdefault(name, offset)
        elif "cancelled" in record:
            self.cancelled[name] = record
        elif "retry" in record:
            self.retry_counts[name] += 1
            self.retry_times[name] = record.get("until") or 0
            self._last_failed_attempts[name] = self.attempt_counts[name]
            self._reset_inside(f"{name}/")
        elif name:  # a `step` record. A record that belongs to no step has an empty name
            self.finished[name] = record
        if HELD_RESULT in record and offset is not None:
            self._add_held_result(record, offset)
        return name

    def _add_held_result(self, record: JsonObject, offset: int) -> None:
        """The events are read first. A later one has given the call its result, or has used its id again."""
        call_id = record[HELD_RESULT]["toolCallId"]
        if self._last_event_offset_by_call_id.get(call_id, -math.inf) < offset:
            self.held_results[call_id] = record

    def add_events(self, events: Iterable[JsonObject], offset: float = math.inf) -> None:
        """Records the tool calls that have started or have got their results.

        The default `offset` is for events that this host appends itself: they come after all that it has read.
        """
        for event in events:
            kind, call_id = event.get("type"), str(event.get("toolCallId"))
            if kind in ("TOOL_CALL_START", "TOOL_CALL_RESULT"):
                self.has_result_by_call_id[call_id] = kind == "TOOL_CALL_RESULT"
                self._last_event_offset_by_call_id[call_id] = offset
                self.held_results.pop(call_id, None)
            if kind == "TOOL_CALL_START":
                self._first_start_offset_by_call_id.setdefault(call_id, offset)

    def add_inner_outcome(self, record: JsonObject) -> None:
        """Records the outcome that this host has just stored for an inner step. The outer step may run again."""
        if _is_repeated_by_retry(record):
            self._failed_here.add(record["step"])
        else:
            self.finished[record["step"]] = record

    def repeat_if_failed_here(self, name: str) -> bool:
        """Lets a step run again whose failure the code has got on this host. It returns whether the step is one."""
        if name not in self._failed_here:
            return False
        self._forget_failure(name)
        return True

    def add_retried_runs(self, read: StepRecords) -> None:
        """Records what the failed runs before a retry have done, as if they had been earlier hosts of this run."""
        for stored in read.retried:
            record = with_content(stored) | {"retried": True}  # tokens in its value do not count for this run
            if not name_of(record) or not (name := self.add_record(record, _RETRIED_RECORD_OFFSET)):
                continue
            # The agent need not call an optional step again, so it stays out of the replay order in `records_by_scope`.
            if stored.get("optional"):
                record["optional"] = True
                self.begin_records.pop(name, None)
                self.has_turns |= "turn" in record
            else:
                self.records_by_scope[scope_of(name)].append(TimedRecord(record))

        # The failed attempts of retried runs do not use up the retries of this run's steps.
        self.retry_counts.clear()
        self.retried_calls, self.retried_results = {*read.retried_calls}, {*read.retried_results}
        self._first_start_offset_by_call_id = (
            dict.fromkeys(read.retried_calls, _RETRIED_CALL_OFFSET) | self._first_start_offset_by_call_id
        )
        for call_id in (*read.retried_calls, *read.retried_results):
            self.has_result_by_call_id.setdefault(call_id, call_id in read.retried_results)
        for call_id in read.retried_results:
            self.held_results.pop(call_id, None)

    def is_optional(self, name: str) -> bool:
        """Returns whether a step has an optional outcome: one from a retried run, which the agent need not request."""
        return name in self.finished and "optional" in self.finished[name]

    def is_cut_off(self, name: str) -> bool:
        """Returns whether the last attempt at an unfinished step has begun, and no record says how it has ended."""
        return self.attempt_counts[name] > self._last_failed_attempts[name]

    def has_ended(self, name: str, attempt: int) -> bool:
        """Returns whether a step has ended in the attempt with this number, and was not interrupted."""
        end = self.finished.get(name) or self.cancelled.get(name)
        last_attempt = self.attempt_counts[name]
        # If an earlier run has finished this tool, the outcome and the attempts of that run count.
        for tool in self.earlier_steps.tools:
            if tool.name == name and tool.outcome:
                end = tool.outcome
                last_attempt = sum(record.get("begin") == name for record in tool.records)
        return end is not None and not end.get("interrupted") and last_attempt == attempt

    def continue_earlier_tool(self, call_id: str, name: str) -> EarlierStep | None:
        """Lets the step `name` continue the tool that an earlier run began for a call, and returns that tool.

        The tool's attempts and inner steps then count as those of this run, and they keep their idempotency keys. The
        tool's own outcome is left to the caller. It returns None if this run has made the tool call itself, because a
        model can use the id of an earlier tool call again.
        """
        if name in self.earlier_steps.continued_tools:
            return self.earlier_steps.continued_tools[name]
        if self._is_call_of_this_run(call_id, name):
            return None
        tool = self.earlier_steps.tool(call_id)
        if tool is None:
            return None
        self.continue_tool(name, tool)
        return tool

    def continue_tool(self, name: str, tool: EarlierStep) -> None:
        """Makes the attempts and the inner steps of an earlier tool those of the step `name`.

        For example, the earlier tool is `tool:c1#1`, with the finished inner step `tool:c1#1/pay#1`, and `name` is
        `tool:c1#2`. The journal then counts the earlier attempts for `tool:c1#2`, and has `tool:c1#2/pay#1` as
        finished.
        """
        self.earlier_steps.continued_tools[name] = tool
        inner: defaultdict[str, list[TimedRecord]] = defaultdict(list)
        finished_here = {*self.finished}
        for record in tool.records_under(name):
            step = name_of(record)
            is_inner = step != name
            if "begin" in record or (is_inner and step not in finished_here):
                self.add_record(record)
                if is_inner:
                    inner[scope_of(step)].append(TimedRecord(record))
        # In the replay order, the records of the earlier run come before those of this run.
        for prefix, records in inner.items():
            self.records_by_scope[prefix][:0] = records

    def _is_call_of_this_run(self, call_id: str, name: str) -> bool:
        """Returns whether a TOOL_CALL_START of the call precedes the first `begin` of the step `name`."""
        start = self._first_start_offset_by_call_id.get(call_id)
        begin = self._first_begin_offset_by_step.get(name)
        return start is not None and (begin is None or start < begin)

    def _forget_failure(self, name: str) -> None:
        self._failed_here.discard(name)
        # A failure that was copied from the run before a pause has no attempt in this one.
        self._last_failed_attempts[name] = self.attempt_counts[name] = max(self.attempt_counts[name], 1)
        for by_step in (self.finished, self.begin_records, self.retry_counts):
            by_step.pop(name, None)
        self._reset_inside(f"{name}/")

    def _reset_inside(self, prefix: str) -> None:
        """Resets the state of the steps below a scope prefix, for the next attempt of their outer step.

        That attempt has a new replay order. It reuses the values of inner steps, and repeats the steps that failed.

        For example, `outer#1/a#1` has returned, and `outer#1/b#1` has raised. After the reset of `outer#1/`, only `a#1`
        is still in `finished`. Both keep their count in `attempt_counts`.
        """
        for scope in [scope for scope in self.records_by_scope if scope.startswith(prefix)]:
            del self.records_by_scope[scope]
        for name in [name for name in self.attempt_counts if name.startswith(prefix)]:
            if name in self._failed_here or _is_repeated_by_retry(self.finished.get(name, {})):
                self.finished.pop(name, None)
                self._failed_here.discard(name)
                self._last_failed_attempts[name] = self.attempt_counts[name]
            for by_step in (self.begin_records, self.cancelled, self.retry_counts, self.retry_times):
                by_step.pop(name, None)


def _is_repeated_by_retry(outcome: JsonObject) -> bool:
    """Returns whether the next attempt of the outer step runs an inner step again. It does so after most errors.

    There are two exceptions. The error of a tool is the final result of its tool call. And a function whose value
    could not be stored has had its effect.
    """
    is_tool = outcome.get("step", "").rpartition("/")[2].startswith("tool:")
    return "error" in outcome and not is_tool and not is_unstored(outcome)
