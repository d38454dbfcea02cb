"""Finds out whether an append is stored, after a proxy has rejected it for good.

A client numbers its appends, and a node stores only one with each number. Say that the proxy rejects append 7. The
client then sends a small placeholder event as append 7. If the node responds with `producer_conflict`, an earlier
attempt has stored the real one. The placeholder is sent in one of two ways:

- A *probe* expects an impossible offset, so it writes nothing. The node checks the append's number first.
- A *fence* is written if number 7 is still free. It is needed if an earlier attempt can still arrive.
"""

from collections.abc import Awaitable, Callable, Mapping

from .._api_types import JsonObject
from .._errors import RunlogError
from ._rejections import unknown_outcome_error

_PLACEHOLDER = b'[{"type":"RAW","source":"runlog","event":{"omitted":"an append that a proxy has rejected"}}]'
_IMPOSSIBLE_TAIL = 2**53 - 1  # no run has this tail, so an append that expects it writes nothing
_NOT_STORED = ("offset_conflict", "run_ended", "run_not_found")


async def look_up_append(
    post: Callable[..., Awaitable[JsonObject]],
    headers: Mapping[str, object],
    on_fence: Callable[[], None] | None,
    rejection: RunlogError,
    is_outcome_unknown: bool,
) -> JsonObject | None:
    """Returns the result of the append if it is stored, and None if it never will be.

    `on_fence` is called when a fence has used the number up. Without it, no fence is sent.
    """
    needs_fence = is_outcome_unknown and on_fence is not None
    response = await _post_placeholder(post, headers if needs_fence else _as_probe(headers), rejection)
    problem_code = response.get("code")
    is_fence_stored = problem_code is None
    if is_fence_stored and on_fence:
        on_fence()
        return None
    if problem_code in _NOT_STORED:
        # Without a fence, an earlier attempt can still be stored until the run ends.
        if is_outcome_unknown and problem_code != "run_ended":
            raise unknown_outcome_error(rejection)
        return None

    # The append is stored. A probe without its number fails with a problem that shows the run's tail.
    without_number = {name: value for name, value in headers.items() if name == "Run-Epoch"}
    problem = await _post_placeholder(post, _as_probe(without_number), rejection)
    tail = problem["terminalOffset"] + 1 if "terminalOffset" in problem else problem.get("tail", 0)
    # The first offset is unknown. A node gives the same response for a duplicate whose offset it has forgotten.
    return {"firstOffset": 0, "tail": tail, "duplicate": True, "forgotten": True}


def _as_probe(headers: Mapping[str, object]) -> Mapping[str, object]:
    return {**headers, "Expected-Offset": _IMPOSSIBLE_TAIL}


async def _post_placeholder(
    post: Callable[..., Awaitable[JsonObject]], headers: Mapping[str, object], rejection: RunlogError
) -> JsonObject:
    """Returns the result, or the problem with which the node has rejected the event."""
    try:
        return await post(_PLACEHOLDER, headers=headers)
    except RunlogError as error:
        if error.code == "invalid_event":  # nothing can come before RUN_STARTED
            raise unknown_outcome_error(rejection) from error
        if error.code not in ("producer_conflict", *_NOT_STORED):
            raise
        return error.problem
