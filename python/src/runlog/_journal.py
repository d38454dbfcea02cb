"""What the earlier hosts of a run have stored."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from ._entries import Timed, name_of, scope_of
from ._events import WITHDRAWN, Json
from ._nodes import Nodes, run_path
from ._reading import members_of, read_events, read_step_records

_STREAMS = {"TEXT_MESSAGE": "messageId", "REASONING_MESSAGE": "messageId", "TOOL_CALL": "toolCallId"}


@dataclass
class Journal:
    """The state of a run at the moment when this host got it."""

    started: Json | None = None
    """The RUN_STARTED event."""
    scopes: defaultdict[str, list[Timed]] = field(default_factory=lambda: defaultdict(list))
    """The records of the steps in each scope, by the prefix of their names."""
    begun: Counter[str] = field(default_factory=Counter)
    """The number of attempts of each step."""
    finished: dict[str, Json] = field(default_factory=dict)
    """The record of each finished step. That of a tool also has the `content` of its result."""
    withdrawals: dict[tuple[str, str], Json] = field(default_factory=dict)
    """For each message and call that is still open, the event that withdraws it."""
    calls: dict[str, bool] = field(default_factory=dict)
    """For each tool call, whether it has a result."""
    takeovers: int = 0
    """The number of hosts in a row that died without finishing a step."""


async def read_journal(nodes: Nodes, run_id: str, epoch: int) -> Journal:
    """Reads a run that this host has acquired with an epoch."""
    journal = Journal(takeovers=epoch - 1)
    results: dict[int, Json] = {}  # the records of tools, by the offset of their TOOL_CALL_RESULT
    for stored in await read_step_records(nodes, run_id):
        record = members_of(stored)
        if name := name_of(record):
            journal.scopes[scope_of(name)].append(Timed(record, stored["epoch"], stored["time"]))
        if "step" in record:
            journal.finished[record["step"]] = record
            journal.takeovers = epoch - stored["epoch"]
            if "result" in record:
                results[stored["offset"] - 1] = record
        elif "begin" in record:
            journal.begun[record["begin"]] += 1
        elif record.get("released"):
            journal.takeovers -= 1
    journal.scopes[""] = _without_graphs(journal.scopes[""])

    async for offset, event in read_events(nodes, run_id, 0, live=False):
        if event["type"] == "RUN_STARTED":
            journal.started = event
        if offset in results:
            results[offset]["content"] = event["content"]
        note_call(journal.calls, event)
        _note_open(journal.withdrawals, event)
    return journal


async def read_branch(nodes: Nodes, run_id: str) -> Json:
    """Returns the transcript of a run's branch, up to the run's question."""
    return await nodes.read(run_path(run_id, "/transcript"), at=1, scope="branch")


def note_call(calls: dict[str, bool], event: Json) -> None:
    """Notes that a tool call has started or has got its result."""
    if event.get("type") in ("TOOL_CALL_START", "TOOL_CALL_RESULT"):
        calls[str(event.get("toolCallId"))] = event["type"] == "TOOL_CALL_RESULT"


def _without_graphs(records: list[Timed]) -> list[Timed]:
    """LangGraph continues at its checkpoint, so no host calls the steps of its records and its tools again.

    Its tools look like those of `Run.tool`. So these have no order either in a run with a graph.
    """
    if not any("graph" in record or name_of(record).startswith("%graph") for record, _, _ in records):
        return records
    return [timed for timed in records if not name_of(timed.record).startswith(("%graph", "tool:"))]


def _note_open(withdrawals: dict[tuple[str, str], Json], event: Json) -> None:
    stream, _, edge = event["type"].rpartition("_")
    if stream not in _STREAMS or not isinstance(id := event.get(_STREAMS[stream]), str):
        return
    if edge == "START":
        withdrawals[stream, id] = {"type": f"{stream}_END", _STREAMS[stream]: id, "metadata": WITHDRAWN}
    elif edge == "END":
        withdrawals.pop((stream, id), None)
