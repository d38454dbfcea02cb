"""The journal: what the earlier hosts of a run have stored, indexed by step name.

A host that takes over a run executes the agent from its start, and skips the finished steps. So it first reads the
run's events and step records into a Journal (`read_journal`). The replay then looks up each step there.

One field of a step record tells its kind, and holds the step's name:

- `begin`: an attempt has begun.
- `retry`: an attempt has failed, and another one will follow.
- `step`: the step has ended. This record is its outcome: a value, an error, or `interrupted`.
- `cancelled`: the agent has cancelled the step.

A name is a path: `outer#1/inner#2` is the second call of `inner` in the function of `outer`. Its scope prefix is
`outer#1/`. A step named `tool:…` executes a tool call.

Two kinds of other runs contribute records: the failed runs that this run retries ("retried runs"), and the incomplete
runs that have resumed the same interrupts ("earlier runs", see `_steps_of_earlier_resumes.py`).
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._api_types import EventEnvelope, JsonObject
from .._cluster._nodes import Nodes
from .._cluster._run_reads import StepRecords, read_input, read_other_events, read_step_records
from .._events import WITHDRAWN
from .._lease._leases import EPOCHS_PER_CYCLE, HeldRun
from ._failures import is_unstored
from ._scope_history import TimedRecord, name_of, scope_of
from ._steps_of_earlier_resumes import EarlierStep, EarlierSteps, with_content
from ._text_deduplication import with_texts

# Placeholder offsets for the records and tool calls of retried runs. Both sort before all offsets of this run. The
# records sort first, so `continue_earlier_tool` does not take such a tool call for a new one.
_RETRIED_RECORD_OFFSET = -2
_RETRIED_CALL_OFFSET = -1

# For each kind of event that has a start and an end: the field with its id.
_STREAMS = {"TEXT_MESSAGE": "messageId", "REASONING_MESSAGE": "messageId", "TOOL_CALL": "toolCallId"}


@dataclass
class Journal:
    """The state of a run at the moment when this host got it."""

    # The input.
    first_input: JsonObject | None = None
    """For a run that resumes an interrupt, or a deferred child: the input with which its work began, if known."""
    first_unset: object = None
    """The fields of `first_input` that were not set."""
    started: JsonObject | None = None
    """The RUN_STARTED event."""

    # The steps.
    records_by_scope: defaultdict[str, list[TimedRecord]] = field(default_factory=lambda: defaultdict(list))
    """The records of the steps in each scope, by the prefix of their names."""
    attempt_counts: Counter[str] = field(default_factory=Counter)
    """The number of attempts of each step."""
    begin_records: dict[str, JsonObject] = field(default_factory=dict)
    """The newest `begin` record of each step."""
    retry_counts: Counter[str] = field(default_factory=Counter)
    """The number of attempts of each step that have ended with a `retry` record."""
    retry_times: dict[str, int] = field(default_factory=dict)
    """When the next attempt is due, for each step that is between two attempts."""
    finished: dict[str, JsonObject] = field(default_factory=dict)
    """The outcome of each finished step. The outcome of a tool also has the `content` of its result."""
    cancelled: dict[str, JsonObject] = field(default_factory=dict)
    """The record of each step that the agent has cancelled."""
    has_graph: bool = False
    """Whether the run has records of LangGraph."""
    earlier_steps: EarlierSteps = field(default_factory=EarlierSteps)
    """The steps of earlier runs, which this run continues."""

    # The messages and tool calls.
    withdrawals: dict[tuple[str, str], JsonObject] = field(default_factory=dict)
    """For each message and tool call that has no end event, the event that withdraws it. The key is (kind, id)."""
    has_result_by_call_id: dict[str, bool] = field(default_factory=dict)
    """For each tool call, whether it has a result."""
    retried_calls: set[str] = field(default_factory=set)
    """The ids in `has_result_by_call_id` that belong to retried runs."""
    has_turns: bool = False
    """Whether the runlog node has numbered the optional outcomes (see `is_optional`) with a `turn`: their order."""

    # What must not be counted or stored twice.
    usage: list[JsonObject] = field(default_factory=list)
    """The tokens of each model call of this run, on all hosts."""
    instruction_digests: set[str] = field(default_factory=set)
    """The digests of the instructions that this run has stored."""
    published_keys: set[str] = field(default_factory=set)
    """The keys of the events that were stored once, outside steps."""

    # What has happened to the earlier hosts.
    takeovers: int = 0
    """The number of hosts in a row that died without finishing a step."""
    cut_offs: int = 0
    """How many serverless invocations have cut the run off since its last finished step."""
    releases_to_wait: int = 0
    """The number of hosts that have released the run because it waited."""
    first_read_at: float = math.inf
    """The monotonic time at which the first records arrived. It is the start of the replay."""

    # For each step: the number of its last attempt that is known to have failed.
    _last_failed_attempts: Counter[str] = field(default_factory=Counter)
    # The inner steps that have failed on this host, and that the next attempt of their outer step runs again.
    _failed_here: set[str] = field(default_factory=set)
    # For each step: the offset of its first `begin`.
    _first_begins: dict[str, int] = field(default_factory=dict)
    # For each tool call: the offset of its first TOOL_CALL_START.
    _first_starts: dict[str, float] = field(default_factory=dict)

    @property
    def has_decisions(self) -> bool:
        """Whether the run resumes interrupts of an earlier run."""
        input = (self.started or {}).get("input")
        return isinstance(input, dict) and bool(input.get("resume"))

    def add_retried_runs(self, read: StepRecords) -> None:
        """Records what the failed runs before a retry have done, as if they had been earlier hosts of this run."""
        for stored in read.retried:
            record = with_content(stored) | {"retried": True}  # tokens in its value do not count for this run
            if not (name := name_of(record)):
                continue
            self.add_record(record, _RETRIED_RECORD_OFFSET)
            # The agent need not call an optional step again, so it stays out of the replay order in `records_by_scope`.
            if stored.get("optional"):
                record["optional"] = True
                self.begin_records.pop(name, None)
                self.has_turns |= "turn" in record
            else:
                self.records_by_scope[scope_of(name)].append(TimedRecord(record))

        # The failed attempts of retried runs do not use up the retries of this run's steps.
        self.retry_counts.clear()
        self.retried_calls = {*read.retried_calls}
        self._first_starts = dict.fromkeys(read.retried_calls, _RETRIED_CALL_OFFSET) | self._first_starts
        for call_id in (*read.retried_calls, *read.retried_results):
            self.has_result_by_call_id.setdefault(call_id, call_id in read.retried_results)

    def add_events(self, events: Iterable[JsonObject], offset: float = math.inf) -> None:
        """Records the tool calls that have started or have got their results."""
        for event in events:
            kind, call_id = event.get("type"), str(event.get("toolCallId"))
            if kind in ("TOOL_CALL_START", "TOOL_CALL_RESULT"):
                self.has_result_by_call_id[call_id] = kind == "TOOL_CALL_RESULT"
            if kind == "TOOL_CALL_START":
                self._first_starts.setdefault(call_id, offset)

    def add_record(self, record: JsonObject, offset: int | None = None) -> str:
        """Records the begin, outcome, cancel or retry of a step, and returns the step's name.

        `offset` is None for a record that was not read from the log of this run.

        For example, a step has the records `begin`, `retry` and `begin`. Then `attempt_counts` counts 2, `retry_counts`
        counts 1, and its last failed attempt is number 1. The second attempt has no end, so `is_cut_off` is true. A
        `step` record would now put it into `finished`.
        """
        name = name_of(record)
        if "begin" in record:
            self.attempt_counts[name] = self.attempt_counts.get(name, 0) + 1
            self.begin_records[name] = record
            self.retry_times.pop(name, None)
            if offset is not None:
                self._first_begins.setdefault(name, offset)
        elif "cancelled" in record:
            self.cancelled[name] = record
        elif "retry" in record:
            self.retry_counts[name] += 1
            self.retry_times[name] = record.get("until") or 0
            self._last_failed_attempts[name] = self.attempt_counts[name]
            self._reset_inside(f"{name}/")
        elif name:
            self.finished[name] = record
        return name

    def add_inner_outcome(self, record: JsonObject) -> None:
        """Records the outcome that this host has just stored for an inner step. The outer step may run again."""
        if _is_repeated_by_retry(record):
            self._failed_here.add(record["step"])
        else:
            self.finished[record["step"]] = record

    def is_optional(self, name: str) -> bool:
        """Returns whether a step has an optional outcome: one from a retried run, which the agent need not request."""
        return name in self.finished and "optional" in self.finished[name]

    def is_cut_off(self, name: str) -> bool:
        """Returns whether the last attempt at an unfinished step has begun, and no record says how it has ended."""
        return self.attempt_counts[name] > self._last_failed_attempts[name]

    def has_ended(self, name: str, attempt: int) -> bool:
        """Returns whether an attempt at a step has ended with a record, in this run or an earlier one."""
        record = self.finished.get(name) or self.cancelled.get(name)
        attempts = self.attempt_counts[name]
        # If an earlier run has finished this tool, the outcome and the attempts of that run count.
        for tool in self.earlier_steps.tools:
            if tool.name == name and tool.outcome:
                record = tool.outcome
                attempts = sum(one.get("begin") == name for one in tool.records)
        return record is not None and not record.get("interrupted") and attempts == attempt

    def continue_earlier_tool(self, call_id: str, name: str) -> EarlierStep | None:
        """Lets the step `name` continue the tool that an earlier run began for a call, and returns that tool.

        The tool's attempts and inner steps then count as those of this run, and they keep their keys. The tool's own
        outcome is left to the caller. It returns None if this run has made the tool call itself, because a model can
        use the id of an earlier tool call again.
        """
        if name in self.earlier_steps.continued_tools:
            return self.earlier_steps.continued_tools[name]
        # This run has made the tool call itself if a TOOL_CALL_START precedes the step's first `begin`.
        start = self._first_starts.get(call_id)
        is_new_call = start is not None and (name not in self._first_begins or start < self._first_begins[name])
        if is_new_call or not (tool := self.earlier_steps.tool(call_id)):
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
            # Take over each `begin`. Take over other records only for inner steps that this run has not finished.
            if "begin" in record or (step != name and step not in finished_here):
                self.add_record(record)
                if step != name:
                    inner[scope_of(step)].append(TimedRecord(record))
        # In the replay order, the records of the earlier run come before those of this run.
        for prefix, records in inner.items():
            self.records_by_scope[prefix][:0] = records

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


@dataclass
class _RunEvents:
    """What the reader of the step records needs from the run's other events."""

    by_offset: dict[int, JsonObject] = field(default_factory=dict)
    """The events to which a record can refer."""
    wait_offsets: list[int] = field(default_factory=list)
    """The offsets at which hosts have released the run to wait."""
    tail: float = math.inf
    """The end of the run's log when the events were read."""


async def read_journal(nodes: Nodes, held_run: HeldRun) -> Journal:
    """Reads a run that this host has acquired. It skips each request whose data came with the claim's response."""
    run_id, claim = held_run.run_id, held_run.claim or {}
    journal = Journal(takeovers=held_run.lease_number - 1)

    # Get the events that are not step records.
    has_only_run_started = claim.get("tail") == 1 and claim.get("input") is not None
    if has_only_run_started:
        events = _RunEvents()
        journal.started = {
            "type": "RUN_STARTED",
            "threadId": held_run.thread_id,
            "runId": run_id,
            "input": claim["input"],
        }
    else:
        envelopes, tail = await read_other_events(nodes, run_id)
        events = _index_events(journal, envelopes, tail)
        # A retry has the input of the first run that it repeats.
        if held_run.is_retry and journal.started:
            journal.started["input"] = claim.get("input") or await read_input(nodes, held_run.first_run_id)

    # Get the step records, of this run and of the runs that it continues.
    has_no_records = claim.get("records") == [] and claim.get("earlier") == [] and not held_run.is_retry
    if has_no_records:
        read = StepRecords()
    else:
        read = await read_step_records(nodes, run_id, held_run.thread_id, resumes=journal.has_decisions)
    journal.first_read_at = read.first_read_at
    _index_records_of_other_runs(journal, held_run, read)
    _index_records_of_this_run(journal, held_run, read, events)

    journal.has_graph = any(_is_of_graph(timed.record) for timed in journal.records_by_scope[""])
    if journal.has_graph:
        journal.records_by_scope[""] = _without_graphs(journal.records_by_scope[""])
    return journal


def _index_events(journal: Journal, envelopes: Iterable[EventEnvelope], tail: float) -> _RunEvents:
    """Adds the events that are not step records to the journal."""
    events = _RunEvents(tail=tail)
    for envelope in envelopes:
        offset, event = envelope["offset"], envelope["event"]
        if event["type"] == "RUN_STARTED":
            journal.started = event
        elif event["type"] == "CUSTOM" and event.get("name") == "runlog.waiting":
            events.wait_offsets.append(offset)
        elif not event["type"].endswith("_CONTENT"):
            events.by_offset[offset] = event
        journal.add_events([event], offset)
        _track_open_streams(journal.withdrawals, event)
    return events


def _index_records_of_other_runs(journal: Journal, held_run: HeldRun, read: StepRecords) -> None:
    """Adds the records of retried runs and of earlier runs to the journal."""
    earlier_records = [stored for step in read.earlier for stored in step.get("records") or ()]
    # Convert the deadlines in the records to this host's clock, in place.
    for stored in (*read.retried, *earlier_records):
        held_run.clock.convert(stored["event"])
    journal.earlier_steps = EarlierSteps(read.earlier)
    journal.add_retried_runs(read)


def _index_records_of_this_run(journal: Journal, held_run: HeldRun, read: StepRecords, events: _RunEvents) -> None:
    """Adds the run's own records to the journal, and counts the hosts that have died since the last progress.

    *Progress* is a finished step. Each host has a lease number, from 1. The count in `journal.takeovers` begins at the
    host that has made the last progress, and leaves out the hosts that have released the run.

    For example, this is host 5. Host 2 has finished a step and died, host 3 has released the run, and host 4 has died.
    The count is 5 - 2 - 1 = 2, for the hosts 2 and 4.
    """
    last_progress_offset = -1
    for offset, epoch, time, record in read.rows:
        if held_run.is_read_only and offset >= events.tail:  # the run's real host has appended this meanwhile
            break
        if "clock" in record:
            held_run.clock.convert(record)
        if "usage" in record:
            journal.usage += _tokens_in(record)
        if "told" in record and "instructions" in record:  # the instructions that a model has got
            journal.instruction_digests.add(str(record.get("digest")))
        if "shown" in record:  # the key of events that were published outside steps
            journal.published_keys.add(str(record["shown"]))
        if name := journal.add_record(record, offset):
            journal.records_by_scope[scope_of(name)].append(TimedRecord(record, epoch, time))

        # An interrupted step is not progress. Otherwise a run that kills its host in each step would never fail.
        is_progress = "step" in record and not record.get("interrupted")
        if is_progress:
            lease_number_of_writer = epoch % EPOCHS_PER_CYCLE
            journal.takeovers = held_run.lease_number - lease_number_of_writer
            last_progress_offset = offset
            journal.cut_offs = 0
            if "emitted" in record or "result" in record:
                _complete_from_events(record, offset, events.by_offset)
        elif record.get("released"):  # this host has given the run up, and has not died
            journal.takeovers -= 1
            if record.get("cutOff") is True:
                journal.cut_offs += 1

    journal.releases_to_wait = len(events.wait_offsets)
    # A host that has released the run to wait has not died either.
    journal.takeovers -= sum(offset > last_progress_offset for offset in events.wait_offsets)


def _complete_from_events(record: JsonObject, offset: int, events: dict[int, JsonObject]) -> None:
    """Adds the data that a record omits because the events right before it contain that data.

    The value of a record with `emitted` refers to strings in that many events. A record with `result` belongs to a
    tool, and its value is the content of the preceding TOOL_CALL_RESULT.
    """
    before = [events.get(offset - back, {}) for back in range(record.get("emitted", 1), 0, -1)]
    if "emitted" in record:
        record["value"] = with_texts(record["value"], before)
    elif before[0].get("type") == "TOOL_CALL_RESULT":
        record["content"] = before[0]["content"]


def _tokens_in(record: JsonObject) -> list[JsonObject]:
    """Returns the token counts in a record's `usage`.

    Earlier versions wrote two other forms. Of a pair [invocation, tokens], only the tokens count. The `usage` of an
    old tool record has the tokens of the tool's agents, and is ignored.
    """
    usage = record.get("usage")
    is_old_tool = name_of(record).rpartition("/")[2].startswith("tool:") and "step" in record and "tookMs" not in record
    if not isinstance(usage, list) or (is_old_tool and "graph" not in record):
        return []
    counts = [one[-1] if isinstance(one, list) else one for one in usage]
    return [tokens for tokens in counts if isinstance(tokens, dict)]


def _is_repeated_by_retry(outcome: JsonObject) -> bool:
    """Returns whether the next attempt of the outer step runs an inner step again. It does so after most errors.

    There are two exceptions. The error of a tool is the final result of its tool call. And a function whose value
    could not be stored has had its effect.
    """
    is_tool = outcome.get("step", "").rpartition("/")[2].startswith("tool:")
    return "error" in outcome and not is_tool and not is_unstored(outcome)


def _is_of_graph(record: JsonObject) -> bool:
    # The integration with LangGraph adds the field `graph` to records, and names its own steps `%graph…`.
    return "graph" in record or name_of(record).startswith("%graph")


def _without_graphs(records: list[TimedRecord]) -> list[TimedRecord]:
    """Removes the steps of LangGraph from the replay order, because a graph continues at its checkpoint instead.

    The tools of a graph cannot be told from those of `Run.tool`, so this removes all tools.
    """
    return [timed for timed in records if not name_of(timed.record).startswith(("%graph", "tool:"))]


def _track_open_streams(withdrawals: dict[tuple[str, str], JsonObject], event: JsonObject) -> None:
    """Keeps `withdrawals` up to date: an event that starts a message or a call adds one, and its end removes it."""
    # For example, TEXT_MESSAGE_START has the stream TEXT_MESSAGE and the edge START.
    stream, _, edge = event["type"].rpartition("_")
    if stream not in _STREAMS or not isinstance(id := event.get(_STREAMS[stream]), str):
        return
    if edge == "START":
        withdrawals[stream, id] = {"type": f"{stream}_END", _STREAMS[stream]: id, "metadata": WITHDRAWN}
    elif edge == "END":
        withdrawals.pop((stream, id), None)
