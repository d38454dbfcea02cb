"""Recognizes by its error how far a model call has got: whether it has reached a model, and whether its stream broke.

The integrations turn model calls into streams, so that readers see live text. The clients of providers retry a plain
request, but not a broken stream. So the integrations must do that themselves.
"""

import json

from ._records._exception_codec import status_of

# By name, because each client brings its own HTTP library: httpx, httpx2, aiohttp or requests.
_CONNECTION_ERRORS = {"TransportError", "ClientPayloadError", "ClientConnectionError", "ChunkedEncodingError"}
_ERRORS_BEFORE_REQUEST = {"ConnectError", "ConnectTimeout", "PoolTimeout", "ClientConnectorError"}
_LANGCHAIN_STREAM_ERRORS = {"StreamChunkTimeoutError", "OpenAIResponsesServerError"}


class StreamEndedEarly(ConnectionError):
    """A stream has ended without an error, but before its reply was complete."""


def is_broken_stream(error: BaseException, *, has_begun: bool) -> bool:
    """Reports whether a stream may have failed after the provider had accepted its request.

    The caller can then repeat the request without a stream. That succeeds, or fails as it would without runlog.

    Before the stream `has_begun`, the error alone does not tell: the clients of OpenAI and Anthropic raise the same
    errors for a broken stream as for a request that got no response, which they have already retried. In that case:

    - A connection that was reset counts as broken, because a model can think for long before its first event.
    - A timeout does not count, because the caller would wait twice for a provider that is down.
    """
    causes = _with_causes(error)
    names = _class_names_of(causes)
    if names & _ERRORS_BEFORE_REQUEST:
        return False
    if "APITimeoutError" in names:
        return has_begun
    return bool(names & (_CONNECTION_ERRORS | _LANGCHAIN_STREAM_ERRORS)) or any(map(_is_inside_stream, causes))


def has_reached_no_model(error: BaseException) -> bool:
    """Reports whether a request has got no connection, or an HTTP error. Before any reply, such a call is free."""
    causes = _with_causes(error)
    has_error_status = any((status_of(cause) or 0) >= 400 for cause in causes)
    return has_error_status or bool(_class_names_of(causes) & _ERRORS_BEFORE_REQUEST)


def _class_names_of(errors: list[BaseException]) -> set[str]:
    return {kind.__name__ for error in errors for kind in type(error).__mro__}


def _with_causes(error: BaseException) -> list[BaseException]:
    """Clients wrap the errors of their HTTP library, and LangChain wraps those of the clients."""
    found = [error]
    while (cause := found[-1].__cause__) is not None and cause not in found:
        found.append(cause)
    return found


def _is_inside_stream(error: BaseException) -> bool:
    if isinstance(error, StreamEndedEarly | json.JSONDecodeError):  # the last line can be cut off
        return True
    # The provider has sent an error event in the stream. OpenAI's client then raises a bare APIError, without a status.
    # The errors of Anthropic's and Google's clients have the status of the response, which was 200.
    is_of_openai = type(error).__name__ == "APIError" and type(error).__module__.partition(".")[0] == "openai"
    return is_of_openai or getattr(getattr(error, "response", error), "status_code", None) == 200
