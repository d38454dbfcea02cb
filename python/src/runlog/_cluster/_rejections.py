"""Finds the outcome of a write that a proxy in front of the nodes rejects for good, as for its size.

For example, the first attempt of a write passes the proxy, but its response is lost. The proxy rejects the retry with
413. The write may be stored, or may still arrive, so only a node can say what has happened. The client asks it with a
small request that lacks the rejected content, a *look-up*.

This file has the look-up for the creation of child runs. That for appends is in `_proxy_rejected_writes.py`.
"""

from collections.abc import Awaitable, Callable, Sequence

from .._api_types import JsonObject
from .._errors import RunlogError

LookUp = Callable[[RunlogError, bool], Awaitable[JsonObject | None]]
"""Asks a node about a write without sending its content. It gets the first two arguments of `resolve_rejection`.

It returns the result of the write if that was carried out, and None if it never will be.
"""


class CallInDoubt(RunlogError):
    """A proxy has rejected a request for a child run, but an earlier attempt of the request can still create the child.

    Only the end of the run prevents that, so the step of the call must not fail.
    """


async def resolve_rejection(rejection: RunlogError, is_outcome_unknown: bool, look_up: LookUp | None) -> JsonObject:
    """Ends a request that a proxy has rejected for good. It raises the rejection only if nothing was written.

    `is_outcome_unknown` says whether an attempt has ended without an outcome.
    """
    fallback_error = unknown_outcome_error(rejection) if is_outcome_unknown else rejection
    if look_up is None:
        raise fallback_error
    try:
        response = await look_up(rejection, is_outcome_unknown)
    except RunlogError as error:
        # The proxy has rejected the small look-up, too. So nothing new is known about the write.
        if error.code == "too_large" and not isinstance(error, CallInDoubt):
            raise fallback_error from error
        raise
    if response is None:
        raise rejection
    return response


async def look_up_calls(
    post: Callable[[JsonObject], Awaitable[JsonObject]],
    calls: Sequence[JsonObject],
    rejection: RunlogError,
    is_outcome_unknown: bool,
) -> JsonObject | None:
    """The `LookUp` of a request with `calls`, each of which creates a child run.

    It sends the calls with an input that a node rejects. So the node creates no child, and returns those that exist.
    """
    unknown_outcome = CallInDoubt("too_large", f"{rejection.detail}, but an earlier attempt may still create the child")
    try:
        states = (await post({"calls": [{"key": call["key"], "input": False} for call in calls]}))["calls"]
    except RunlogError as error:
        if is_outcome_unknown:
            raise unknown_outcome from error
        raise
    # A child that does not exist now can still be created by an earlier attempt that is on its way.
    if is_outcome_unknown and not all(map(_has_child, states)):
        raise unknown_outcome
    if not any(map(_has_child, states)):
        return None
    # Some children exist. Their calls continue, and only the other calls fail.
    return {"calls": [state if _has_child(state) else state | {"error": str(rejection)} for state in states]}


def _has_child(state: JsonObject) -> bool:
    """Returns whether a call has a child run. The state of a rejected call is `ended`, but has no `endedAt`."""
    return not state["ended"] or "endedAt" in state


def unknown_outcome_error(rejection: RunlogError) -> RunlogError:
    return RunlogError("unreachable", f"{rejection.detail}, but an earlier attempt may have been carried out")
