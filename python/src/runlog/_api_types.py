"""The shapes of the HTTP API's JSON that the package reads and writes. `_answers` has those that users see.

docs/openapi.yaml describes the API in full. Each type here lists only the fields that the package uses. They are plain
dicts at run time, and nothing validates them. Times are milliseconds.
"""

from typing import Any, NotRequired, TypedDict

JsonObject = dict[str, Any]
"""An object whose fields are not fixed here, such as an event, a message or a step record."""

Query = dict[str, object]
"""The parameters of a URL. Those that are None are left out."""


class AppendNumbers(TypedDict):
    """What makes an append safe to repeat: its producer's numbers, and the epoch of the run's lease, if it has one."""

    producerId: str
    producerEpoch: int
    producerSeq: int
    runEpoch: NotRequired[int]


class AppendResult(TypedDict, total=False):
    """The result of an append, alone or as a line of a batch."""

    firstOffset: int
    tail: int
    duplicate: bool
    cancelRequested: bool


class EventEnvelope(TypedDict):
    """A stored event with its position in the run."""

    offset: int
    epoch: int
    time: int
    event: JsonObject


class EventsPage(TypedDict):
    """GET /v1/runs/{id}/events."""

    events: list[EventEnvelope]
    tail: int
    ended: bool
    next: NotRequired[int]
    """Only with `records=false`."""


StepRecordRow = tuple[int, int, int, JsonObject]
"""The offset, the epoch, the time and the content of a step record. At run time it is a JSON array, and so a list."""


class RecordsPage(TypedDict):
    """GET /v1/runs/{id}/records. Only the first page has the fields about other runs."""

    records: list[StepRecordRow]
    next: int
    tail: int
    earlier: NotRequired[list[JsonObject]]
    """If an unfinished earlier run has resumed the same interrupt: the steps of that run."""
    retried: NotRequired[list[JsonObject]]
    """For a retry: the records of the failed runs."""
    retriedCalls: NotRequired[list[str]]
    """The ids of the tool calls that the failed runs have made."""
    retriedResults: NotRequired[list[str]]
    """The ids of those calls whose results stay."""


class ThreadRecord(EventEnvelope):
    """A step record in GET /v1/threads/{id}/records."""

    runId: str


class ChangesPage(TypedDict):
    """GET /v1/changes."""

    changes: list[JsonObject]
    next: int


class ThreadPage(TypedDict):
    """GET /v1/threads/{id}, without its messages."""

    runs: list[JsonObject]
    """The newest first."""
    interrupts: list[JsonObject]
    cursor: str
    token: str
    """A read with it sees at least this state, on any node."""
    activeRun: NotRequired[JsonObject | None]
    queued: NotRequired[list[JsonObject]]
    """The runs that wait for their turn, the oldest first."""
    nextCursor: NotRequired[str]


class LeasedRun(TypedDict, total=False):
    """A run as its new host gets it from a claim, a creation or an acquisition."""

    runId: str
    threadId: str
    epoch: int
    holder: str
    ended: bool
    agent: str
    metadata: JsonObject
    limit: JsonObject
    createdBy: JsonObject
    firstRunId: str
    retryOf: str
    callerRunId: str
    callerStatus: str
    scheduledAt: int

    # The cluster's time, for `Clock`.
    now: int | None  # the time of the log
    clock: int | None  # the time of day, which can be behind that
    leaps: int | None  # how far the log's time has moved between the terms of leaders
    skippedMs: int | None  # how far tests have moved the time forward

    # Only a claim has the others. With them, the host of a new run need not read it.
    token: str  # the consistency token of the response
    instance: str  # the name under which this host gives the run back
    waitedMs: int  # the lease began at least this long after the request was sent
    stayMs: int | None  # how long the host may keep the run while it only waits for children
    tail: int
    input: JsonObject
    messages: list[JsonObject]
    runIds: list[str]
    records: list[JsonObject]
    earlier: list[JsonObject]


class LeaseRef(TypedDict):
    """Names one lease of a run."""

    runId: str
    epoch: int


class ClaimResponse(TypedDict, total=False):
    """POST /v1/claims. Before a takeover, it names the `expired` leases, and has a `confirmation` to send back."""

    runs: list[JsonObject]
    waitedMs: int
    expired: list[LeaseRef]
    confirmation: str


class Renewal(TypedDict, total=False):
    """The result for one run in PUT /v1/leases. Unless it is `ok`, `code` says why the lease is lost."""

    runId: str
    ok: bool
    code: str
    cancelRequested: bool
