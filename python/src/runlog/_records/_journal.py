"""The journal: what the earlier hosts of a run have stored, indexed by the names of the steps.

A host reads it once when it gets the run. The replay then looks up each step here.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._api_types import JsonObject
from .._cluster._nodes import Nodes
from .._cluster._run_reads import StepRecords, read_input, read_other_events, read_step_records
from .._events import WITHDRAWN
from .._lease._leases import EPOCHS_PER_CYCLE, HeldRun
from ._failures import is_unstored
from ._scope_history import TimedRecord, name_of, scope_of
from ._shared_texts import with_texts
from ._unfinished_steps import EarlierStep, EarlierSteps, with_content

# Stand-ins for offsets in the failed runs before a retry. There, the tools count as begun before the calls started.
_RETRIED_RECORD_OFFSET = -2
_RETRIED_CALL_OFFSET = -1

# For each kind of event that has a start and an end: the field with its id.
_STREAMS = {"TEXT_MESSAGE": "messageId", "REASONING_MESSAGE": "messageId", "TOOL_CALL": "toolCallId"}


@dataclass
class Journal:
    """The state of a run at the moment when this host got it."""

    first_input: JsonObject | None = None
    """For a run that resumes an interrupt, or a deferred child: the input with which its work began, if known."""
    first_unset: object = None
    """The fields of `first_input` that were not set."""
    started: JsonObject | None = None
    """The RUN_STARTED event."""
    scopes: defaultdict[str, list[TimedRecord]] = field(default_factory=lambda: defaultdict(list))
    """The records of the steps in each scope, by the prefix of their names."""
    begun: Counter[str] = field(default_factory=Counter)
    """The number of attempts of each step."""
    begins: dict[str, JsonObject] = field(default_factory=dict)
    """The newest `begin` of each step."""
    failures: Counter[str] = field(default_factory=Counter)
    """The number of attempts of each step that have ended with a `retry` record."""
    retry_times: dict[str, int] = field(default_factory=dict)
    """When the next attempt is due, for each step that is between two attempts."""
    finished: dict[str, JsonObject] = field(default_factory=dict)
    """The record of each finished step. That of a tool also has the `content` of its result."""
    cancelled: dict[str, JsonObject] = field(default_factory=dict)
    """The record of each step that the agent has cancelled."""
    has_graph: bool = False
    """Whether the run has records of LangGraph."""
    earlier: EarlierSteps = field(default_factory=EarlierSteps)
    withdrawals: dict[tuple[str, str], JsonObject] = field(default_factory=dict)
    """For each message and call that is still open, the event that withdraws it."""
    calls: dict[str, bool] = field(default_factory=dict)
    """For each tool call, whether it has a result."""
    retried_calls: set[str] = field(default_factory=set)
    """The calls among them that belong to the failed runs before a retry."""
    has_turns: bool = False
    """Whether those runs have optional records, and the node has numbered them with a `turn`."""
    usage: list[JsonObject] = field(default_factory=list)
    """The tokens of each model call of this run, on all hosts."""
    instruction_digests: set[str] = field(default_factory=set)
    """The digests of the instructions that this run has stored."""
    published_keys: set[str] = field(default_factory=set)
    """The keys of the events that were stored once, outside steps."""
    takeovers: int = 0
    """The number of hosts in a row that died without finishing a step."""
    cut_offs: int = 0
    """How many serverless invocations have cut the run off since its last finished step."""
    releases_to_wait: int = 0
    """The number of hosts that have released the run because it waited."""
    first_read_at: float = math.inf
    """The monotonic time at which the first records came."""
    _closed: Counter[str] = field(default_factory=Counter)  # the attempts that are known to have failed
    _failed_here: set[str] = field(default_factory=set)  # the inner steps whose error this host has stored
    _first_begins: dict[str, int] = field(default_factory=dict)  # the offset for each step
    _first_starts: dict[str, float] = field(default_factory=dict)  # the offset for each tool call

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
            # A tool that has begun there is not the tool of a later call.
            self.add_record(record, _RETRIED_RECORD_OFFSET)
            if stored.get("optional"):
                record["optional"] = True
                self.begins.pop(name, None)
                self.has_turns |= "turn" in record
            else:
                self.scopes[scope_of(name)].append(TimedRecord(record))
        self.failures.clear()
        self.retried_calls = {*read.retried_calls}
        self._first_starts = dict.fromkeys(read.retried_calls, _RETRIED_CALL_OFFSET) | self._first_starts
        for call_id in (*read.retried_calls, *read.retried_results):
            self.calls.setdefault(call_id, call_id in read.retried_results)

    def add_events(self, events: Iterable[JsonObject], offset: float = math.inf) -> None:
        """Records the tool calls that have started or have got their results."""
        for event in events:
            kind, call_id = event.get("type"), str(event.get("toolCallId"))
            if kind in ("TOOL_CALL_START", "TOOL_CALL_RESULT"):
                self.calls[call_id] = kind == "TOOL_CALL_RESULT"
            if kind == "TOOL_CALL_START":
                self._first_starts.setdefault(call_id, offset)

    def add_record(self, record: JsonObject, offset: int | None = None) -> str:
        """Records the begin, outcome, cancel or retry of a step, and returns the step's name.

        A record that was read in this run has an offset.
        """
        name = name_of(record)
        if "begin" in record:
            self.begun[name] = self.begun.get(name, 0) + 1
            self.begins[name] = record
            self.retry_times.pop(name, None)
            if offset is not None:
                self._first_begins.setdefault(name, offset)
        elif "cancelled" in record:
            self.cancelled[name] = record
        elif "retry" in record:
            self.failures[name] += 1
            self.retry_times[name] = record.get("until") or 0
            self._closed[name] = self.begun[name]
            self._reset_inside(f"{name}/")
        elif name:
            self.finished[name] = record
        return name

    def add_inner_outcome(self, record: JsonObject) -> None:
        """Records what this host has stored for a step that it may call again."""
        if _is_repeated_by_retry(record):
            self._failed_here.add(record["step"])
        else:
            self.finished[record["step"]] = record

    def is_optional(self, name: str) -> bool:
        """Returns whether a step has an outcome from a failed run that the agent of the retry need not call."""
        return name in self.finished and "optional" in self.finished[name]

    def is_cut_off(self, name: str) -> bool:
        """Returns whether nobody knows how the last attempt at a step without an outcome has ended."""
        return self.begun[name] > self._closed[name]

    def has_ended(self, name: str, attempt: int) -> bool:
        """Returns whether an attempt at a step has ended with a record, in this run or an earlier one."""
        record = self.finished.get(name) or self.cancelled.get(name)
        attempts = self.begun[name]
        for tool in self.earlier.tools:
            if tool.name == name and tool.outcome:
                record = tool.outcome
                attempts = sum(one.get("begin") == name for one in tool.records)
        return record is not None and not record.get("interrupted") and attempts == attempt

    def continue_earlier_tool(self, call_id: str, name: str) -> EarlierStep | None:
        """Lets the step `name` continue the tool that an earlier run began for a call, and returns that tool.

        The tool's attempts and inner steps then count as those of this run, and they keep their keys. The tool's own
        outcome is left to the caller. It returns None for a new call: models use ids again.
        """
        if name in self.earlier.taken:
            return self.earlier.taken[name]
        start = self._first_starts.get(call_id)
        made_here = start is not None and (name not in self._first_begins or start < self._first_begins[name])
        if made_here or not (tool := self.earlier.tool(call_id)):
            return None
        self.continue_tool(name, tool)
        return tool

    def continue_tool(self, name: str, tool: EarlierStep) -> None:
        """Makes the attempts and the inner steps of an earlier tool those of the step `name`."""
        self.earlier.taken[name] = tool
        inner: defaultdict[str, list[TimedRecord]] = defaultdict(list)
        finished_here = {*self.finished}
        for record in tool.records_under(name):
            step = name_of(record)
            if "begin" in record or (step != name and step not in finished_here):
                self.add_record(record)
                if step != name:
                    inner[scope_of(step)].append(TimedRecord(record))
        for prefix, records in inner.items():
            self.scopes[prefix][:0] = records

    def _reset_inside(self, prefix: str) -> None:
        """Prepares the steps inside a step for its next attempt, which has a new order.

        That attempt reuses the values of inner steps, and repeats those that failed.
        """
        for scope in [scope for scope in self.scopes if scope.startswith(prefix)]:
            del self.scopes[scope]
        for name in [name for name in self.begun if name.startswith(prefix)]:
            if name in self._failed_here or _is_repeated_by_retry(self.finished.get(name, {})):
                self.finished.pop(name, None)
                self._failed_here.discard(name)
                self._closed[name] = self.begun[name]
            for by_step in (self.begins, self.cancelled, self.failures, self.retry_times):
                by_step.pop(name, None)


async def read_journal(nodes: Nodes, held_run: HeldRun) -> Journal:
    """Reads a run that this host has acquired, unless the response to its claim contains everything."""
    run_id, claim = held_run.run_id, held_run.claim or {}
    journal = Journal(takeovers=held_run.lease_number - 1)
    events: dict[int, JsonObject] = {}  # those to which a record can refer, by offset
    waits: list[int] = []  # the offsets at which hosts have released the run to wait
    tail: float = math.inf
    if claim.get("tail") == 1 and claim.get("input") is not None:
        journal.started = {
            "type": "RUN_STARTED",
            "threadId": held_run.thread_id,
            "runId": run_id,
            "input": claim["input"],
        }
    else:
        envelopes, tail = await read_other_events(nodes, run_id)
        for envelope in envelopes:
            offset, event = envelope["offset"], envelope["event"]
            if event["type"] == "RUN_STARTED":
                journal.started = event
            elif event["type"] == "CUSTOM" and event.get("name") == "runlog.waiting":
                waits.append(offset)
            elif not event["type"].endswith("_CONTENT"):
                events[offset] = event
            journal.add_events([event], offset)
            _track_open_streams(journal.withdrawals, event)
        if held_run.is_retry and journal.started:
            journal.started["input"] = claim.get("input") or await read_input(nodes, held_run.first_run_id)

    if claim.get("records") == [] and claim.get("earlier") == [] and not held_run.is_retry:
        read = StepRecords()
    else:
        read = await read_step_records(nodes, run_id, held_run.thread_id, resumes=journal.has_decisions)
    earlier_records = [stored for step in read.earlier for stored in step.get("records") or ()]
    for stored in (*read.retried, *earlier_records):
        held_run.clock.convert(stored["event"])
    journal.earlier = EarlierSteps(read.earlier)
    journal.first_read_at = read.first_read_at
    journal.add_retried_runs(read)
    last_result = -1
    for offset, its_epoch, time, record in read.rows:
        if held_run.is_read_only and offset >= tail:  # the run's host has gone on meanwhile
            break
        if "clock" in record:
            held_run.clock.convert(record)
        if "usage" in record:
            journal.usage += _tokens_in(record)
        if "told" in record and "instructions" in record:
            journal.instruction_digests.add(str(record.get("digest")))
        if "shown" in record:
            journal.published_keys.add(str(record["shown"]))
        if name := journal.add_record(record, offset):
            journal.scopes[scope_of(name)].append(TimedRecord(record, its_epoch, time))
        if "step" in record and not record.get("interrupted"):  # a host that dies in each step gets nowhere
            journal.takeovers = held_run.lease_number - its_epoch % EPOCHS_PER_CYCLE
            last_result = offset
            journal.cut_offs = 0
            if "emitted" in record or "result" in record:
                _complete_from_events(record, offset, events)
        elif record.get("released"):
            journal.takeovers -= 1
            if record.get("cutOff") is True:
                journal.cut_offs += 1
    journal.releases_to_wait = len(waits)
    journal.takeovers -= sum(offset > last_result for offset in waits)
    journal.has_graph = any(_is_of_graph(timed.record) for timed in journal.scopes[""])
    if journal.has_graph:
        journal.scopes[""] = _without_graphs(journal.scopes[""])
    return journal


def _complete_from_events(record: JsonObject, offset: int, events: dict[int, JsonObject]) -> None:
    """Adds the data that a record does not repeat, because the events right before it contain that data."""
    before = [events.get(offset - back, {}) for back in range(record.get("emitted", 1), 0, -1)]
    if "emitted" in record:
        record["value"] = with_texts(record["value"], before)
    elif before[0].get("type") == "TOOL_CALL_RESULT":
        record["content"] = before[0]["content"]


def _tokens_in(record: JsonObject) -> list[JsonObject]:
    """Earlier versions used `usage` for pairs of an invocation and tokens, and for the tokens of a tool's agents."""
    usage = record.get("usage")
    is_old_tool = name_of(record).rpartition("/")[2].startswith("tool:") and "step" in record and "tookMs" not in record
    if not isinstance(usage, list) or (is_old_tool and "graph" not in record):
        return []
    counts = [one[-1] if isinstance(one, list) else one for one in usage]
    return [tokens for tokens in counts if isinstance(tokens, dict)]


def _is_repeated_by_retry(outcome: JsonObject) -> bool:
    """Returns whether the next attempt of the outer step runs an inner step again. That is so for most errors.

    But the error of a tool is the only result of its call, and a function that has returned has had its effect.
    """
    is_tool = outcome.get("step", "").rpartition("/")[2].startswith("tool:")
    return "error" in outcome and not is_tool and not is_unstored(outcome)


def _is_of_graph(record: JsonObject) -> bool:
    return "graph" in record or name_of(record).startswith("%graph")


def _without_graphs(records: list[TimedRecord]) -> list[TimedRecord]:
    """LangGraph continues at its checkpoint, so no host calls the steps of its records and its tools again.

    Its tools look like those of `Run.tool`. So these have no order either in a run with a graph.
    """
    return [timed for timed in records if not name_of(timed.record).startswith(("%graph", "tool:"))]


def _track_open_streams(withdrawals: dict[tuple[str, str], JsonObject], event: JsonObject) -> None:
    """Keeps `withdrawals` up to date: an event that starts a message or a call adds one, and its end removes it."""
    stream, _, edge = event["type"].rpartition("_")
    if stream not in _STREAMS or not isinstance(id := event.get(_STREAMS[stream]), str):
        return
    if edge == "START":
        withdrawals[stream, id] = {"type": f"{stream}_END", _STREAMS[stream]: id, "metadata": WITHDRAWN}
    elif edge == "END":
        withdrawals.pop((stream, id), None)
