"""Tracks the background responses of OpenAI's Responses API.

With `background: true`, OpenAI first responds with the status "queued". The program then polls for the response until
it has ended. Each poll is a step. The first one that finds the end puts the reply into the conversation.
"""

from .._api_types import JsonObject
from .._steps._execution import Execution
from ._earlier_replies import earlier_replies
from ._request_recognition import BackgroundResponse


class BackgroundResponses:
    """The responses that a run has begun in the background."""

    def __init__(self, execution: Execution) -> None:
        self.by_id: dict[str, BackgroundResponse] = {}
        for reply in earlier_replies(execution.journal):
            if "background" in reply:
                self.by_id[reply["background"]["id"]] = reply["background"].copy()


def is_unfinished(request: JsonObject, body: JsonObject) -> bool:
    """Returns whether a response without a stream only says that the provider still works."""
    return bool(request.get("background")) and body.get("status") in ("queued", "in_progress")
