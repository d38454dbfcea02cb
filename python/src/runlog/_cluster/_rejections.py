"""Writes that a proxy rejects. It knows nothing about their earlier attempts, so only a node can say what is stored."""

from collections.abc import Awaitable, Callable, Mapping, Sequence

from .._errors import RunlogError
from .._events import Json

LookUp = Callable[[RunlogError, bool], Awaitable[Json | None]]
"""Asks a node about a write without sending its content. It gets the first two arguments of `settle`.

It returns the answer to the write if that was carried out, and None if it never will be.
"""

_FENCE = b'[{"type":"RAW","source":"runlog","event":{"omitted":"an append that a proxy has rejected"}}]'
_NO_TAIL = 2**53 - 1  # no run has this tail, so an append that expects it writes nothing
_NOT_STORED = ("offset_conflict", "run_ended", "run_not_found")


class CallInDoubt(RunlogError):
    """A rejected call can still create its child. Only the end of the run prevents that, so its step must not fail."""


async def settle(rejection: RunlogError, is_unknown: bool, look_up: LookUp | None) -> Json:
    """Ends a request that a proxy has rejected for good. It raises the rejection only if nothing was written.

    `is_unknown` says whether an attempt has ended without an outcome.
    """
    without_node = _unknown(rejection) if is_unknown else rejection
    if look_up is None:
        raise without_node
    try:
        answer = await look_up(rejection, is_unknown)
    except RunlogError as error:
        if error.code == "too_large" and not isinstance(error, CallInDoubt):
            raise without_node from error
        raise
    if answer is None:
        raise rejection
    return answer


async def look_up_append(
    post: Callable[..., Awaitable[Json]],
    headers: Mapping[str, object],
    on_fence: Callable[[], None] | None,
    rejection: RunlogError,
    is_unknown: bool,
) -> Json | None:
    """Sends another event with the producer number of an append. A node checks that number before the expected offset.

    If an attempt can still arrive, the event is stored as a fence: it uses the number up, and `on_fence` is called.
    Without `on_fence`, the outcome stays unknown.
    """

    async def ask(headers: Mapping[str, object], *, writes: bool = False) -> Json:
        try:
            return await post(_FENCE, headers=headers if writes else {**headers, "Expected-Offset": _NO_TAIL})
        except RunlogError as error:
            if error.code == "invalid_event":  # nothing can come before RUN_STARTED
                raise _unknown(rejection) from error
            if error.code not in ("producer_conflict", *_NOT_STORED):
                raise
            return error.problem

    code = (await ask(headers, writes=is_unknown and on_fence is not None)).get("code")
    if code is None and on_fence:
        on_fence()
        return None
    if code in _NOT_STORED:
        if is_unknown and code != "run_ended":
            raise _unknown(rejection)
        return None
    run = await ask({name: value for name, value in headers.items() if name == "Run-Epoch"})
    tail = run["terminalOffset"] + 1 if "terminalOffset" in run else run.get("tail", 0)
    return {"firstOffset": 0, "tail": tail, "duplicate": True, "forgotten": True}  # as a node answers an old duplicate


async def look_up_calls(
    post: Callable[[Json], Awaitable[Json]], calls: Sequence[Json], rejection: RunlogError, is_unknown: bool
) -> Json | None:
    """Sends calls with an input that a node rejects. So it creates no child, and answers with those that exist."""
    doubt = CallInDoubt("too_large", f"{rejection.detail}, but an earlier attempt may still create the child")
    try:
        states = (await post({"calls": [{"key": call["key"], "input": False} for call in calls]}))["calls"]
    except RunlogError as error:
        if is_unknown:
            raise doubt from error
        raise
    if is_unknown and not all(map(_has_child, states)):
        raise doubt
    if not any(map(_has_child, states)):
        return None
    return {"calls": [state if _has_child(state) else state | {"error": str(rejection)} for state in states]}


def _has_child(state: Json) -> bool:
    return not state["ended"] or "endedAt" in state


def _unknown(rejection: RunlogError) -> RunlogError:
    return RunlogError("unreachable", f"{rejection.detail}, but an earlier attempt may have been carried out")
