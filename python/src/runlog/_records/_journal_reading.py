"""Reads the log of a run into a `Journal`, when a host has acquired the run.

That takes two requests: one for the visible events (`_journal_event_reading.py`), and one for the hidden step records.
For a new run, the claim with which `serve` has got it can make both unnecessary.

The records come in three groups: `rows` of this run, those of the failed runs that it has `retried`, and those of
`earlier` runs that have resumed the same interrupts.
"""

from .._api_types import JsonObject, StepRecordRow
from .._cluster._nodes import Nodes
from .._cluster._step_record_reads import StepRecords, read_step_records
from .._lease._held_run import HeldRun, lease_number_of
from ._journal import Journal
from ._journal_event_reading import RunEvents, complete_from_events, read_run_events
from ._scope_history import TimedRecord, name_of, scope_of
from ._steps_of_earlier_resumes import EarlierSteps

_TOP_LEVEL = ""  # the scope of the steps that are inside no other step


async def read_journal(nodes: Nodes, held_run: HeldRun) -> Journal:
    """Reads a run that this host has acquired."""
    journal = Journal()
    events = await read_run_events(nodes, held_run, journal)
    records = await _read_records(nodes, held_run)
    # The duration of the replay is measured from the arrival of the first records.
    journal.first_read_at = records.first_read_at
    _index_records_of_other_runs(journal, held_run, records)
    _index_records_of_this_run(journal, held_run, records, events)
    journal.has_graph = any(_is_of_graph(timed.record) for timed in journal.records_by_scope[_TOP_LEVEL])
    if journal.has_graph:
        journal.records_by_scope[_TOP_LEVEL] = _without_graphs(journal.records_by_scope[_TOP_LEVEL])
    return journal


async def _read_records(nodes: Nodes, held_run: HeldRun) -> StepRecords:
    """Reads the step records, unless the claim shows that there are none."""
    claim = held_run.claim or {}
    has_no_records = claim.get("records") == [] and claim.get("earlier") == [] and not held_run.is_retry
    if has_no_records:
        return StepRecords()
    return await read_step_records(nodes, held_run.run_id)


def _index_records_of_other_runs(journal: Journal, held_run: HeldRun, read: StepRecords) -> None:
    """Adds the records of retried runs and of earlier runs to the journal."""
    earlier_records = [stored for step in read.earlier for stored in step.get("records") or ()]
    # Convert the deadlines in the records to this host's clock, in place.
    for stored in (*read.retried, *earlier_records):
        held_run.clock.convert(stored["event"])
    journal.earlier_steps = EarlierSteps(read.earlier)
    for step in journal.earlier_steps.function_steps.values():
        journal.callers.add(step.records)
    journal.add_retried_runs(read)


def _index_records_of_this_run(journal: Journal, held_run: HeldRun, read: StepRecords, events: RunEvents) -> None:
    """Adds the run's own records to the journal."""
    rows = read.rows
    # A read-only run is a replay by `Client.check`, which has no lease.
    if held_run.is_read_only:  # the run's real host can have appended more since the events were read
        rows = _rows_before(events.tail, rows)
    for offset, epoch, time, record in rows:
        if "clock" in record:  # it has the end of a wait, by the clock of the host that has stored it
            held_run.clock.convert(record)
        _index_usage_and_stored_keys(journal, record)
        # A record that belongs to no step has no name. `records_by_scope` gives the order of the replay.
        if name := journal.add_record(record, offset):
            journal.records_by_scope[scope_of(name)].append(TimedRecord(record, epoch, time))
        if _is_progress(record) and ("emitted" in record or "result" in record):
            complete_from_events(record, offset, events.by_offset)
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
    """Records the tokens, instructions and events that earlier hosts have stored, so that this host repeats none."""
    if "usage" in record:
        journal.usage += _tokens_in(record)
        if "modelCall" in record:
            journal.ended_model_calls.add(str(record["modelCall"]))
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
    journal.takeovers = lease_number - 1  # without any progress, all hosts before this one count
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


def _tokens_in(record: JsonObject) -> list[JsonObject]:
    """Returns the token counts in a record's `usage`.

    Older runs have it in the records of their steps. Of a pair [invocation, tokens], only the tokens count. The `usage`
    of an old tool record has the tokens of the tool's agents, and is ignored.
    """
    usage = record.get("usage")
    is_tool_outcome = name_of(record).rpartition("/")[2].startswith("tool:") and "step" in record
    # Only an old outcome lacks `tookMs`. The record of a graph's tool has `graph`, and its usage counts.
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
