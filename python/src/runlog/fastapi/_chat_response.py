"""The public function `chat_response`, which turns the request of an AG-UI frontend into a run and its events."""

import hashlib
from typing import Any

from starlette.responses import JSONResponse, Response, StreamingResponse

from .._api_types import JsonObject
from .._client import Client
from .._errors import NOT_THE_AGENTS_FAULT, RunlogError
from .._events import to_bytes
from .._option_names import flag_of
from ._event_stream import EventStream, with_heartbeats
from ._plan import plan_run
from ._posted_input import PostedInput
from ._shown_thread import ShownThread

_SET_BY_THE_LIST = ("run_id", "key", "on_busy", "parent_run_id", "new_branch", "independent")
_HEADERS = {"Cache-Control": "no-store, no-transform", "X-Accel-Buffering": "no"}


async def chat_response(
    log: Client, input: Any, *, thread_id: str, agent: str | None = None, trusted: bool = False, **options: Any
) -> Response:
    """Creates the run for a `RunAgentInput`, and returns its events. The run goes on if the browser leaves.

    `input` is that model of the package ag-ui-protocol, or its JSON. Its messages are compared with the thread: they
    can add to it, edit it, or ask for another reply. An empty list only loads the chat, and follows its open run.
    If the list lacks the last turns, its new message replaces them, unless one is still open.

    Whoever can call the route can read `thread_id`. So make it from the user's id and `input.thread_id`.

    With `trusted`, the caller can also decide the interrupts that need `write`, and edit the arguments of a call.
    `options` go to `Client.ask`.
    """
    if not (isinstance(thread_id, str) and thread_id):
        raise TypeError("chat_response needs the id of a thread that the caller may read")
    if given := [name for name in _SET_BY_THE_LIST if name in options]:
        raise TypeError(f"chat_response takes no {given[0]}, because the posted messages decide that")
    is_trusted = flag_of(trusted, "trusted")
    try:
        posted = PostedInput.parse(input)
        thread = await ShownThread.read(log._nodes, log._tenant.in_cluster(thread_id))
        run_id = thread.run_to_follow(posted)
        if not run_id and (plan := await plan_run(thread, posted, is_trusted=is_trusted)):
            run_id = await _create(log, posted, plan.input, thread_id=thread_id, agent=agent, **plan.options, **options)
    except RunlogError as error:
        return _problem_response(error)
    stream = EventStream(log._nodes, posted)
    events = stream.of_run(log._tenant.in_cluster(run_id)) if run_id else stream.of_idle(thread)
    return StreamingResponse(with_heartbeats(events), media_type="text/event-stream", headers=_HEADERS)


async def _create(log: Client, posted: PostedInput, input: JsonObject, **options: Any) -> str:
    # Some frontends use one runId for all their requests, so that alone does not show a repeated request.
    request = [options["thread_id"], posted.run_id, posted.messages[-1:], posted.resume]
    try:
        return str(await log.ask(input, key=hashlib.sha256(to_bytes(request)).hexdigest(), **options))
    except RunlogError as error:
        # The first request has changed the thread, so its repetition has another plan.
        if error.code == "key_conflict" and "runId" in error.problem:
            return str(error.problem["runId"])
        raise


def _problem_response(error: RunlogError) -> Response:
    """A browser learns only what it has done wrong. Other errors can name nodes and credentials."""
    status = error.problem.get("status", 0)
    if status in (409, 413, 422, 429) or error.problem.get("ofRoute"):
        return JSONResponse({"code": error.code, "detail": error.detail}, status)
    if error.code in NOT_THE_AGENTS_FAULT:
        return JSONResponse({"code": "unavailable", "detail": "The chat is not available. Try again."}, 503)
    raise error
