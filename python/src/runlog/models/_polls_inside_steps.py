"""Keeps the unsuccessful polls for a background response of OpenAI out of the log, if they happen inside a step.

The step "research" polls, gets "in_progress", and fails. If that poll were a step, each retry of "research" would
replay "in_progress" forever. So the transport first sends such a poll without a step. Only if it finds the response
finished does the transport send it again, as a step.
"""

from typing import Any

from .._events import parse_object
from .._run import Run
from ._background_responses import is_unfinished
from ._request_preparation import is_in_step
from ._request_recognition import ModelRequest


def is_poll_without_step(run: Run[Any], request: Any, parsed: ModelRequest) -> bool:
    """Returns whether a request is a poll that the transport must first send without a step."""
    if not parsed.polled_response:  # it is no poll
        return False
    if parsed.polled_response.get("hasEnded"):  # an earlier poll has found the response finished
        return False
    if request.url.params.get("stream") == "true":  # a stream goes on until the response is finished
        return False
    return is_in_step(run)


def is_finished(poll: ModelRequest, response: Any) -> bool:
    """Returns whether a poll has found the background response finished."""
    return response.is_success and not is_unfinished(poll.body, parse_object(response.content) or {})
