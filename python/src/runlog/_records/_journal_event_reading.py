"""Reads the visible events of a run for its `Journal`, before the step records.

A new host needs three things from them: the run's input, the messages and tool calls that a dead host has left open,
and the texts that step records omit because the events before them have the same.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._api_types import EventEnvelope, JsonObject
from .._cluster._nodes import Nodes
from .._cluster._run_reads import read_events_without_records, read_input
from .._events import WITHDRAWN
from .._lease._held_run import HeldRun
from ._journal import Journal
from ._text_deduplication import with_texts

# For each kind of event that has a start and an end: the field with its id.
_STREAMS = {"TEXT_MESSAGE": "messageId", "REASONING_MESSAGE": "messageId", "TOOL_CALL": "toolCallId"}


@dataclass
class RunEvents:
    """What the reader of the step records needs from the run's other events."""

    by_offset: dict[int, JsonObject] = field(default_factory=dict)
    """The events to which a record can refer."""
    wait_offsets: list[int] = field(default_factory=list)
    """The offsets at which hosts have released the run to wait."""
    tail: float = math.inf
    """The end of the run's log when the events were read."""


async def read_run_events(nodes: Nodes, held_run: HeldRun, journal: Journal) -> RunEvents:
    """Reads the events that are not step records, and adds them to the journal."""
    claim = held_run.claim or {}  # what `serve` has got with the run. For a new run, that saves the request
    has_only_run_started = claim.get("tail") == 1 and claim.get("input") is not None
    if has_only_run_started:
        journal.started = {
            "type": "RUN_STARTED",
            "threadId": held_run.thread_id,
            "runId": held_run.run_id,
            "input": claim["input"],
        }
        return RunEvents()
    envelopes, tail = await read_events_without_records(nodes, held_run.run_id)
    events = _index_events(journal, envelopes, tail)
    if held_run.is_retry and journal.started:  # a retry has the input of the first run that it repeats
        journal.started["input"] = claim.get("input") or await read_input(nodes, held_run.first_run_id)
    return events


def _index_events(journal: Journal, envelopes: Iterable[EventEnvelope], tail: float) -> RunEvents:
    """Adds the events that are not step records to the journal."""
    events = RunEvents(tail=tail)
    for envelope in envelopes:
        offset, event = envelope["offset"], envelope["event"]
        if event["type"] == "RUN_STARTED":
            journal.started = event
        elif event["type"] == "CUSTOM" and event.get("name") == "runlog.waiting":
            events.wait_offsets.append(offset)
        elif not event["type"].endswith("_CONTENT"):  # no step record refers to a streamed delta
            events.by_offset[offset] = event
        # The journal notes which tool calls have started, and which have results.
        journal.add_events([event], offset)
        _track_open_streams(journal.withdrawals, event)
    return events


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


def complete_from_events(record: JsonObject, offset: int, events: dict[int, JsonObject]) -> None:
    """Adds the data that a record omits because the events right before it contain that data.

    The value of a record with `emitted` refers to strings in that many events. A record with `result` belongs to a
    tool, and gets the field `content` from the preceding TOOL_CALL_RESULT.
    """
    before = [events.get(offset - back, {}) for back in range(record.get("emitted", 1), 0, -1)]
    if "emitted" in record:
        record["value"] = with_texts(record["value"], before)
    elif before[0].get("type") == "TOOL_CALL_RESULT":
        record["content"] = before[0]["content"]
