"""Registers the tool calls of a model's reply, just before the library gets that reply.

The model calls `weather(city="Oslo")`. Two things later look for this call: the durable tool `weather`, which gets only
the arguments, and the next request to the model, which carries the result "rain".
"""

import time

from ..._steps._execution import Execution
from .._api_format import ToolCall
from .._reply_record import StoredReply, calls_in
from .._request_recognition import ModelRequest
from .._scope_state import ScopeStates
from ._expected_tool_calls import ExpectedCall, let_equal_calls_begin
from ._tool_result_pairing import ResultPairing
from ._tool_results_in_requests import SentResult


async def register_tool_calls(
    execution: Execution,
    request: ModelRequest,
    results_in_request: list[SentResult],
    stored: StoredReply,
    *,
    is_silent: bool,
) -> None:
    """Registers the tool calls of `stored`, the reply to `request`. A silent reply is kept out of the conversation."""
    if not _is_new_reply(request, stored):
        return
    call_by_log_id = {str(call.id): call for call in calls_in(request, stored)}
    if not call_by_log_id:
        return
    scopes = execution.singleton(ScopeStates)
    scopes.used_call_ids.update(call_by_log_id)
    execution.singleton(ResultPairing).track_reply(request, results_in_request, stored)
    # A parallel agent can have got `weather(city="Oslo")`, too. Its tool must begin first, or it could take this call.
    await let_equal_calls_begin(call_by_log_id.values(), calls_not_begun=scopes.free_calls)
    scopes.expect(_expected_calls(request, stored, call_by_log_id, is_silent=is_silent))


def _is_new_reply(request: ModelRequest, stored: StoredReply) -> bool:
    """OpenAI can compute a reply in the background, while the program polls. It is new in the poll that finds it."""
    if "background" in stored:
        return bool(stored["background"].get("hasEnded"))
    return not request.polled_response


def _expected_calls(
    request: ModelRequest, stored: StoredReply, call_by_log_id: dict[str, ToolCall], *, is_silent: bool
) -> list[ExpectedCall]:
    """Returns the tool calls, each with its unique id in the log and the provider's id, which the library sees."""
    provider_calls = [*call_by_log_id.values()]
    if "callIds" in stored:  # the log has other ids than the provider, so read the calls again without them
        provider_calls = calls_in(request, stored | {"callIds": None})
    now = time.monotonic()
    reply_identity = object()  # shows which calls come from the same reply
    return [
        ExpectedCall(log_id, call.id, call.name, call.arguments, is_silent, reply_identity, now)
        for log_id, call in zip(call_by_log_id, provider_calls, strict=True)
    ]
