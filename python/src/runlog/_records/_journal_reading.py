"""Reads the log of a run into a `Journal`, when a host has acquired the run.

The log has two kinds of content, which come with separate requests: the visible events, and the hidden step records.
The events are read first, because a record omits data that the events right before it contain.

Records of two kinds of other runs count, too. A "retried" run is a failed run that this one repeats. An "earlier" run
has resumed the same interrupts before this one. An earlier *host*, in contrast, has worked on this same run.

A host in `serve` gets its runs with a request that is called a claim. `held_run.claim` is what the response says about
this run. For a new run, that can be all there is to read.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._api_types import EventEnvelope, JsonObject, StepRecordRow
from .._cluster._nodes import Nodes
from .._cluster._run_reads import read_events_without_records, read_input
from .._cluster._step_record_reads import StepRecords, read_step_records
from .._events import WITHDRAWN
from .._lease._held_run import HeldRun, lease_number_of
from ._journal import Journal
from ._scope_history import TimedRecord, name_of, scope_of
from ._steps_of_earlier_resumes import EarlierSteps
from ._text_deduplication import with_texts

# For each kind of event that has a start and an end: the field with its id.
_STREAMS = {"TEXT_MESSAGE": "messageId", "REASONING_MESSAGE": "messageId", "TOOL_CALL": "toolCallId"}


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
    # `takeovers` counts the hosts in a row that have died without finishing a step. At first, all earlier hosts count.
    # `_count_lost_hosts` corrects that from the records.
    journal = Journal(takeovers=held_run.lease_number - 1)
    events = await _read_events(nodes, held_run, journal)
    records = await _read_records(nodes, held_run, resumes=journal.has_decisions)
    journal.first_read_at = records.first_read_at
    _index_records_of_other_runs(journal, held_run, records)
    _index_records_of_this_run(journal, held_run, records, events)
    # The scope "" has the steps that the agent calls itself, outside other steps.
    journal.has_graph = any(_is_of_graph(timed.record) for timed in journal.records_by_scope[""])
    if journal.has_graph:
        journal.records_by_scope[""] = _without_graphs(journal.records_by_scope[""])
    return journal


async def _read_events(nodes: Nodes, held_run: HeldRun, journal: Journal) -> _RunEvents:
    """Reads the events that are not step records, and adds them to the journal."""
    claim = held_run.claim or {}
    has_only_run_started = claim.get("tail") == 1 and claim.get("input") is not None
    if has_only_run_started:
        journal.started = {
            "type": "RUN_STARTED",
            "threadId": held_run.thread_id,
            "runId": held_run.run_id,
            "input": claim["input"],
        }
        return _RunEvents()
    envelopes, tail = await read_events_without_records(nodes, held_run.run_id)
    events = _index_events(journal, envelopes, tail)
    if held_run.is_retry and journal.started:  # a retry has the input of the first run that it repeats
        journal.started["input"] = claim.get("input") or await read_input(nodes, held_run.first_run_id)
    return events


async def _read_records(nodes: Nodes, held_run: HeldRun, *, resumes: bool) -> StepRecords:
    """Reads the step records of this run, and of the runs that it continues.

    `resumes` says that the run's input has decisions on interrupts, so there can be earlier runs.
    """
    claim = held_run.claim or {}
    has_no_records = claim.get("records") == [] and claim.get("earlier") == [] and not held_run.is_retry
    if has_no_records:
        return StepRecords()
    return await read_step_records(nodes, held_run.run_id, held_run.thread_id, resumes=resumes)


def _index_events(journal: Journal, envelopes: Iterable[EventEnvelope], tail: float) -> _RunEvents:
    """Adds the events that are not step records to the journal."""
    events = _RunEvents(tail=tail)
    for envelope in envelopes:
        offset, event = envelope["offset"], envelope["event"]
        if event["type"] == "RUN_STARTED":
            journal.started = event
        elif event["type"] == "CUSTOM" and event.get("name") == "runlog.waiting":
            events.wait_offsets.append(offset)
        elif not event["type"].endswith("_CONTENT"):  # no step record refers to a streamed delta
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
    """Adds the run's own records to the journal."""
    rows = read.rows
    if held_run.is_read_only:  # the run's real host can have appended more since the events were read
        rows = _rows_before(events.tail, rows)
    for offset, epoch, time, record in rows:
        # A record with `clock` describes the clock of the host that has stored it. Convert its deadline to this host's.
        if "clock" in record:
            held_run.clock.convert(record)
        _index_usage_and_stored_keys(journal, record)
        if name := journal.add_record(record, offset):
            journal.records_by_scope[scope_of(name)].append(TimedRecord(record, epoch, time))
        if _is_progress(record) and ("emitted" in record or "result" in record):
            _complete_from_events(record, offset, events.by_offset)
    _count_lost_hosts(journal, held_run.lease_number, rows, events.wait_offsets)


def _rows_before(tail: float, rows: list[StepRecordRow]) -> list[StepRecordRow]:
    earlier_rows = []
    for row in rows:
        offset, *_ = row
        if offset >= tail:
            break
        earlier_rows.append(row)
    return earlier_rows


def _index_usage_and_stored_keys(journal: Journal, record: JsonObject) -> None:
    """Notes the tokens, instructions and events that earlier hosts have stored, so that this host repeats none."""
    if "usage" in record:
        journal.usage += _tokens_in(record)
    # A `told` record describes what a model call was sent. Only some of them contain the text of the `instructions`.
    if "told" in record and "instructions" in record:
        journal.instruction_digests.add(str(record.get("digest")))
    if "shown" in record:  # the key of events that were published outside steps
        journal.published_keys.add(str(record["shown"]))


def _count_lost_hosts(journal: Journal, lease_number: int, rows: list[StepRecordRow], wait_offsets: list[int]) -> None:
    """Counts the hosts that have died since the last progress, without those that have released the run.

    Each host has a lease number, from 1. For example, this is host 5. Host 2 has finished a step and died, host 3 has
    released the run, and host 4 has died. Then `takeovers` is 5 - 2 - 1 = 2, for the hosts 2 and 4.
    """
    last_progress_offset = -1
    for offset, epoch, _time, record in rows:
        if _is_progress(record):
            journal.takeovers = lease_number - lease_number_of(epoch)
            journal.cut_offs = 0
            last_progress_offset = offset
        elif record.get("released"):
            journal.takeovers -= 1
            # The host was serverless, and its time ran out while it worked on the run.
            if record.get("cutOff") is True:
                journal.cut_offs += 1
    journal.releases_to_wait = len(wait_offsets)
    journal.takeovers -= sum(offset > last_progress_offset for offset in wait_offsets)


def _is_progress(record: JsonObject) -> bool:
    """An interrupted step is not progress. Otherwise a run that kills its host in each step would never fail."""
    return "step" in record and not record.get("interrupted")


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

    Older versions wrote two other forms. Of a pair [invocation, tokens], only the tokens count. The `usage` of an
    old tool record has the tokens of the tool's agents, and is ignored.
    """
    usage = record.get("usage")
    is_tool_outcome = name_of(record).rpartition("/")[2].startswith("tool:") and "step" in record
    # Newer versions write `tookMs` into an outcome. The record of a graph's tool has `graph`, and its usage counts.
    is_old = "tookMs" not in record and "graph" not in record
    if not isinstance(usage, list) or (is_tool_outcome and is_old):
        return []
    counts = [entry[-1] if isinstance(entry, list) else entry for entry in usage]
    return [tokens for tokens in counts if isinstance(tokens, dict)]


def _is_of_graph(record: JsonObject) -> bool:
    # The integration with LangGraph adds the field `graph` to records, and names its own steps `%graph…`.
    return "graph" in record or name_of(record).startswith("%graph")


def _without_graphs(records: list[TimedRecord]) -> list[TimedRecord]:
    """Removes the steps of LangGraph from the replay order, because a graph continues at its checkpoint instead.

    The tools of a graph cannot be told from those of `Run.tool`, so this removes all tools.
    """
    return [timed for timed in records if not name_of(timed.record).startswith(("%graph", "tool:"))]


def _track_open_streams(withdrawals: dict[tuple[str, str], JsonObject], event: JsonObject) -> None:
    """Tracks the messages and tool calls that have started and not ended, as a dead host leaves them behind.

    For each, `withdrawals` has the END event with which this host can take it back.
    """
    # For example, TEXT_MESSAGE_START has the stream TEXT_MESSAGE and the edge START.
    stream, _, edge = event["type"].rpartition("_")
    if stream not in _STREAMS or not isinstance(id := event.get(_STREAMS[stream]), str):
        return
    if edge == "START":
        withdrawals[stream, id] = {"type": f"{stream}_END", _STREAMS[stream]: id, "metadata": WITHDRAWN}
    elif edge == "END":
        withdrawals.pop((stream, id), None)
