"""The types of what the cluster answers. They are dicts with the members of the HTTP API, and times are milliseconds.

Python 3.10 has no NotRequired, so a private base has the members that are always there.
"""

from typing import Any, Literal, TypedDict

from ._asking import Limit, OnBusy, Priority

EndStatus = Literal["completed", "waiting", "failed", "cancelled", "lost"]
RunStatus = Literal["running", EndStatus]


class _Function(TypedDict):
    name: str
    arguments: str


class ToolCall(TypedDict):
    """A call in an assistant message. Its `function` has the `name`, and the `arguments` as JSON text."""

    id: str
    type: Literal["function"]
    function: _Function


class _Message(TypedDict):
    id: str
    role: Literal["user", "assistant", "tool", "system", "developer", "reasoning", "activity"]


class Message(_Message, total=False):
    """An AG-UI message."""

    content: Any
    """A text, or a list of parts such as images. An activity has a dict."""
    name: str
    toolCalls: list[ToolCall]
    toolCallId: str
    error: str
    activityType: str
    encryptedValue: str
    metadata: dict[str, Any]


class _Interrupt(TypedDict):
    interruptId: str
    runId: str
    status: Literal["pending", "resolved", "cancelled", "expired"]
    interrupt: dict[str, Any]


class Interrupt(_Interrupt, total=False):
    """A question of an agent, with its answer."""

    response: Any
    byRunId: str
    answeredBy: dict[str, str]


class History(TypedDict):
    """One branch of a conversation."""

    messages: list[Message]
    interrupts: list[Interrupt]


class _RunInfo(TypedDict):
    runId: str
    threadId: str
    status: RunStatus
    ended: bool
    epoch: int
    tail: int
    lease: Any
    takeoverMs: int
    startedAt: int
    updatedAt: int
    grammar: Literal["strict", "lenient"]


class RunInfo(_RunInfo, total=False):
    """A run. The schema `Run` of the HTTP API describes the members."""

    agent: str
    callerRunId: str
    callerStatus: EndStatus
    cancelRequested: bool
    createdBy: dict[str, str]
    deferOn: list[EndStatus]
    earlierHolders: list[dict[str, Any]]
    endedAt: int
    error: dict[str, Any]
    firstRunId: str
    forced: bool
    keepWaiting: bool
    limit: Limit
    messages: list[Message]
    """Only in the `queued` runs of a thread."""
    metadata: dict[str, Any]
    open: dict[str, Any]
    outcome: Any
    parentRunId: str
    pendingInterrupts: int
    priority: Priority
    result: Any
    retainMs: int
    retryOf: str
    scheduledAt: int
    skipped: bool
    startAt: int
    stoppedBy: Literal["timeout", "caller", "expiry"]
    summary: dict[str, Any]
    takenBy: str
    terminalOffset: int
    timeoutAt: int
    timeoutMs: int
    usage: Any
    wait: dict[str, Any]


class _ThreadInfo(History):
    threadId: str
    runs: list[RunInfo]
    activeRun: RunInfo | None
    cursor: str


class ThreadInfo(_ThreadInfo, total=False):
    """A conversation. `cursor` is where `Client.follow` continues."""

    queued: list[RunInfo]
    metadata: dict[str, Any]
    missingRunId: str
    nextCursor: str


class FixedValues(TypedDict, total=False):
    """The values of each run that a credential creates."""

    agent: str
    onBusy: OnBusy
    limit: Limit
    priority: Priority
    metadata: dict[str, Any]


class _Grant(TypedDict):
    may: list[Literal["read", "write", "create", "delete", "keys", "observe", "backup", "operate"]]


class Grant(_Grant, total=False):
    """A permission, and the `thread`, `run`, `stream` or `prefix` that it applies to."""

    thread: str
    run: str
    epoch: int
    stream: str
    prefix: str
    runs: FixedValues
