"""Writes that a proxy rejects. It knows nothing about their earlier attempts, so only a node can say what is stored."""

from collections.abc import Awaitable, Callable, Mapping, Sequence

from .._errors import RunlogError
from .._events import Json

LookUp = Callable[[RunlogError], Awaitable[Json | None]]
"""Asks a node about a write without sending its content. It returns the answer to the write if that was carried out."""

_PROBE = b'[{"type":"CUSTOM","name":"runlog.probe","value":null}]'
_NO_TAIL = 2**53 - 1  # no run has this tail, so an append that expects it writes nothing
_NOT_STORED = ("offset_conflict", "run_ended", "run_not_found")


async def settle(rejection: RunlogError, is_unknown: bool, look_up: LookUp | None) -> Json:
    """Ends a request that a proxy has rejected for good. It raises the rejection only if nothing was written.

    `is_unknown` says whether an attempt has ended without an outcome.
    """
    without_node = _unknown(rejection) if is_unknown else rejection
    if look_up is None:
        raise without_node
    try:
        answer = await look_up(rejection)
    except RunlogError as error:
        if error.code == "too_large":
            raise without_node from error
        raise
    if answer is None:
        raise rejection
    return answer


async def look_up_append(
    post: Callable[[bytes, Mapping[str, object]], Awaitable[Json]],
    headers: Mapping[str, object],
    rejection: RunlogError,
) -> Json | None:
    """Sends other events with the producer number of an append. A node checks that number before the expected offset.

    If an attempt arrives even later, the next append with that number gets `producer_conflict`.
    """

    async def ask(headers: Mapping[str, object]) -> Json:
        try:
            return await post(_PROBE, {**headers, "Expected-Offset": _NO_TAIL})
        except RunlogError as error:
            if error.code == "too_large":  # `settle` does not know of an attempt in a shared request
                raise _unknown(rejection) from error
            if error.code not in ("producer_conflict", *_NOT_STORED):
                raise
            return error.problem

    if (await ask(headers)).get("code") in _NOT_STORED:
        return None
    run = await ask({name: value for name, value in headers.items() if name == "Run-Epoch"})
    tail = run["terminalOffset"] + 1 if "terminalOffset" in run else run.get("tail", 0)
    return {"firstOffset": 0, "tail": tail, "duplicate": True, "forgotten": True}  # as a node answers an old duplicate


async def look_up_calls(
    post: Callable[[Json], Awaitable[Json]], calls: Sequence[Json], rejection: RunlogError
) -> Json | None:
    """Sends calls with an input that a node rejects. So it creates no child, and answers with those that exist."""
    states = (await post({"calls": [{"key": call["key"], "input": False} for call in calls]}))["calls"]
    if not any(map(_has_child, states)):
        return None
    return {"calls": [state if _has_child(state) else state | {"error": str(rejection)} for state in states]}


def _has_child(state: Json) -> bool:
    return not state["ended"] or "endedAt" in state


def _unknown(rejection: RunlogError) -> RunlogError:
    return RunlogError("unreachable", f"{rejection.detail}, but an earlier attempt may have been carried out")
