"""The integrations turn model calls into streams. The clients of providers do not repeat a stream that breaks."""

import json

# By name, because each client brings its own HTTP library: httpx, httpx2, aiohttp or requests.
_OF_CONNECTIONS = {"TransportError", "ClientPayloadError", "ClientConnectionError", "ChunkedEncodingError"}
_BEFORE_A_REQUEST = {"ConnectError", "ConnectTimeout", "PoolTimeout", "ClientConnectorError"}


class StreamEndedEarly(ConnectionError):
    """A stream has ended without an error, but before its answer was complete."""


def is_break(error: BaseException) -> bool:
    """Reports whether a stream has failed after the provider had accepted its request.

    The same request without a stream can then succeed, or it fails as it does without runlog.
    """
    if isinstance(error, StreamEndedEarly | json.JSONDecodeError):  # the last line can be cut off
        return True
    kind = type(error)
    if (names := {one.__name__ for one in kind.__mro__}) & _OF_CONNECTIONS:
        return not names & _BEFORE_A_REQUEST
    # An error inside a stream has no status with the client of OpenAI, and the status 200 with that of Anthropic.
    is_of_openai = kind.__name__ == "APIError" and kind.__module__.partition(".")[0] == "openai"
    return is_of_openai or getattr(error, "status_code", None) == 200
