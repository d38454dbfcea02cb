"""Finds the outcome of a write that a proxy rejects for good, for example because of its size.

An earlier attempt of the same write may have passed the proxy, or may still arrive. So only a node can say what is
stored. The client asks it with a small request that lacks the rejected content, a *look-up*.

Two kinds of writes have a look-up: an append, and a request with *calls*, each of which creates a child run.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence

from .._api_types import JsonObject
from .._errors import RunlogError

LookUp = Callable[[RunlogError, bool], Awaitable[JsonObject | None]]
"""Asks a node about a write without sending its content. It gets the first two arguments of `resolve_rejection`.

It returns the result of the write if that was carried out, and None if it never will be.
"""

# The placeholder event of a look-up. Once it is stored, it is a "fence": it keeps a delayed append from being stored.
_FENCE = b'[{"type":"RAW","source":"runlog","event":{"omitted":"an append that a proxy has rejected"}}]'
_IMPOSSIBLE_TAIL = 2**53 - 1  # no run has this tail, so an append that expects it writes nothing
_NOT_STORED = ("offset_conflict", "run_ended", "run_not_found")


class CallInDoubt(RunlogError):
    """A proxy has rejected the call of a child run, but an earlier attempt of the request can still create the child.

    Only the end of the run prevents that, so the step of the call must not fail.
    """


async def resolve_rejection(rejection: RunlogError, is_outcome_unknown: bool, look_up: LookUp | None) -> JsonObject:
    """Ends a request that a proxy has rejected for good. It raises the rejection only if nothing was written.

    `is_outcome_unknown` says whether an attempt has ended without an outcome.
    """
    fallback_error = _unknown_outcome_error(rejection) if is_outcome_unknown else rejection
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


async def look_up_append(
    post: Callable[..., Awaitable[JsonObject]],
    headers: Mapping[str, object],
    on_fence: Callable[[], None] | None,
    rejection: RunlogError,
    is_outcome_unknown: bool,
) -> JsonObject | None:
    """The `LookUp` of an append. It sends a small placeholder event with the same producer number.

    A client numbers its appends, and a node stores only one append with each producer number. The placeholder is sent
    in one of two ways:

    - As a probe, with an impossible expected offset, so that it writes nothing. A node checks the producer number
      first. So `producer_conflict` means that the append is stored.
    - As a fence, if an earlier attempt can still arrive. Unless the append is stored, the placeholder is then written,
      and uses the number up. `on_fence` is called after that. Without `on_fence`, the outcome stays unknown.
    """

    async def post_placeholder(headers: Mapping[str, object], *, writes: bool = False) -> JsonObject:
        """Returns the result, or the problem with which the node has rejected the event."""
        try:
            return await post(_FENCE, headers=headers if writes else {**headers, "Expected-Offset": _IMPOSSIBLE_TAIL})
        except RunlogError as error:
            if error.code == "invalid_event":  # nothing can come before RUN_STARTED
                raise _unknown_outcome_error(rejection) from error
            if error.code not in ("producer_conflict", *_NOT_STORED):
                raise
            return error.problem

    # One request does both: it finds out whether the append is stored, and writes the fence if one is needed.
    needs_fence = is_outcome_unknown and on_fence is not None
    code = (await post_placeholder(headers, writes=needs_fence)).get("code")
    # Only a problem has a code. So without one, the node has stored the fence, and will never store the append.
    if code is None and on_fence:
        on_fence()
        return None
    if code in _NOT_STORED:
        # The append is not stored now. But without a fence, an earlier attempt can be stored until the run ends.
        if is_outcome_unknown and code != "run_ended":
            raise _unknown_outcome_error(rejection)
        return None
    # The append is stored. Another probe, without the producer, fails with a problem that shows the run's tail.
    problem = await post_placeholder({name: value for name, value in headers.items() if name == "Run-Epoch"})
    tail = problem["terminalOffset"] + 1 if "terminalOffset" in problem else problem.get("tail", 0)
    # The first offset is unknown. A node gives the same response for a duplicate whose offset it has forgotten.
    return {"firstOffset": 0, "tail": tail, "duplicate": True, "forgotten": True}


async def look_up_calls(
    post: Callable[[JsonObject], Awaitable[JsonObject]],
    calls: Sequence[JsonObject],
    rejection: RunlogError,
    is_outcome_unknown: bool,
) -> JsonObject | None:
    """The `LookUp` of calls, which create child runs.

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


def _unknown_outcome_error(rejection: RunlogError) -> RunlogError:
    return RunlogError("unreachable", f"{rejection.detail}, but an earlier attempt may have been carried out")
