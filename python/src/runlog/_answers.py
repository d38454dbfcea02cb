"""The public types of the cluster's responses. They are dicts with the fields of the HTTP API.

Times are milliseconds.

"Answers" is an older word for responses. The file keeps that name, because pickles store the module of a class.
"""

from typing import TYPE_CHECKING, Any, Literal, NotRequired, TypedDict, overload

from ._ask import Limit, OnBusy, Priority

EndStatus = Literal["completed", "waiting", "failed", "cancelled", "lost"]
RunStatus = Literal["running", EndStatus]


class UsageGap(TypedDict):
    """Why a sum lacks tokens. `model` has the form `provider/model`."""

    reason: Literal["unfinished", "host_lost", "no_counts", "total_above_parts", "no_usage", "too_many_models"]
    model: NotRequired[str]
    detail: NotRequired[str]


class UsageSoFar(TypedDict):
    """The tokens of all models together. `inputTokens` includes the cached ones. `totalTokens` is input plus output."""

    inputTokens: int
    outputTokens: int
    cachedInputTokens: int
    totalTokens: int
    complete: bool
    """Whether each model call that has ended is known with its final counts. Otherwise the sums are lower bounds."""
    gaps: list[UsageGap]


class _Function(TypedDict):
    name: str
    arguments: str


class ToolCall(TypedDict):
    """A call in an assistant message. Its `function` has the `name`, and the `arguments` as JSON text."""

    id: str
    type: Literal["function"]
    function: _Function


class Message(TypedDict):
    """An AG-UI message."""

    id: str
    role: Literal["user", "assistant", "tool", "system", "developer", "reasoning", "activity"]
    content: NotRequired[Any]
    """A text, or a list of parts such as images. An activity has a dict."""
    name: NotRequired[str]
    toolCalls: NotRequired[list[ToolCall]]
    toolCallId: NotRequired[str]
    error: NotRequired[str]
    activityType: NotRequired[str]
    encryptedValue: NotRequired[str]
    metadata: NotRequired[dict[str, Any]]


class Interrupt(TypedDict):
    """An interrupt of an agent, with its decision."""

    interruptId: str
    runId: str
    status: Literal["pending", "resolved", "cancelled", "expired"]
    interrupt: dict[str, Any]
    response: NotRequired[Any]
    byRunId: NotRequired[str]
    answeredBy: NotRequired[dict[str, str]]
    verdict: NotRequired[Literal["approved", "denied", "mixed", "cancelled"]]
    earlierDecisions: NotRequired[list[dict[str, Any]]]
    """The decisions after which it has reopened, the oldest first."""
    toolCall: NotRequired[_Function]
    """In `Run.history`, if that run resolves the interrupt: the call as the approver has seen it, without any edit."""


class History(TypedDict):
    """One branch of a conversation. It has `nextCursor` if older turns are left out."""

    messages: list[Message]
    interrupts: list[Interrupt]
    nextCursor: NotRequired[str]


_TextsOfRun = Literal["runId", "threadId", "agent", "grammar", "priority", "stoppedBy"]
_OtherRuns = Literal["parentRunId", "callerRunId", "retryOf", "firstRunId", "takenBy"]
_Times = Literal["startedAt", "updatedAt", "endedAt", "startAt", "scheduledAt", "timeoutAt"]
_Numbers = Literal["epoch", "tail", "terminalOffset", "pendingInterrupts", "takeoverMs", "timeoutMs", "retainMs"]
_Flags = Literal["ended", "cancelRequested", "cancelWaits", "forced", "keepWaiting", "skipped"]
_Objects = Literal["lease", "createdBy", "error", "limit", "metadata", "open", "recorded", "summary", "wait"]


class RunInfo(dict[str, Any]):
    """A run. The schema `Run` of the HTTP API describes the fields.

    Unlike a TypedDict, it can be passed as a dict. A type checker knows the names in `run[name]`. `get` takes any name.
    Results have the type `RunInfo | Any`, so that a list of runs also counts as a list of dicts.
    """

    if TYPE_CHECKING:

        @overload  # type: ignore[override, no-overload-impl, unused-ignore]
        def __getitem__(self, name: Literal["status"]) -> RunStatus: ...
        @overload
        def __getitem__(self, name: Literal["callerStatus"]) -> EndStatus: ...
        @overload
        def __getitem__(self, name: Literal["deferOn", "endWaits"]) -> list[str]: ...
        @overload
        def __getitem__(self, name: _TextsOfRun | _OtherRuns) -> str: ...
        @overload
        def __getitem__(self, name: _Times | _Numbers) -> int: ...
        @overload
        def __getitem__(self, name: _Flags) -> bool: ...
        @overload
        def __getitem__(self, name: _Objects) -> dict[str, Any]: ...
        @overload
        def __getitem__(self, name: Literal["earlierHolders", "messages"]) -> list[dict[str, Any]]: ...
        @overload
        def __getitem__(self, name: Literal["result", "outcome", "usage"]) -> Any: ...


class ThreadInfo(dict[str, Any]):
    """A conversation, typed like `RunInfo`. `cursor` is where `Client.follow` continues. `activeRun` can be None."""

    if TYPE_CHECKING:

        @overload  # type: ignore[override, no-overload-impl, unused-ignore]
        def __getitem__(self, name: Literal["threadId", "cursor", "nextCursor", "missingRunId"]) -> str: ...
        @overload
        def __getitem__(self, name: Literal["messages", "interrupts"]) -> list[dict[str, Any]]: ...
        @overload
        def __getitem__(self, name: Literal["runs", "queued"]) -> list[RunInfo | Any]: ...
        @overload
        def __getitem__(self, name: Literal["activeRun"]) -> RunInfo | Any: ...
        @overload
        def __getitem__(self, name: Literal["metadata"]) -> dict[str, Any]: ...
        @overload
        def __getitem__(self, name: Literal["messagesOmitted"]) -> int: ...


class FixedValues(TypedDict, total=False):
    """The values of each run that a credential creates."""

    agent: str
    onBusy: OnBusy
    limit: Limit
    priority: Priority
    metadata: dict[str, Any]


class Grant(TypedDict):
    """A permission, and the `thread`, `run`, `stream` or `prefix` that it applies to."""

    may: list[Literal["read", "write", "create", "delete", "keys", "observe", "backup", "operate"]]
    thread: NotRequired[str]
    run: NotRequired[str]
    epoch: NotRequired[int]
    stream: NotRequired[str]
    prefix: NotRequired[str]
    runs: NotRequired[FixedValues]
