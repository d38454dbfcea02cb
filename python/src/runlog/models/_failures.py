"""Why a request to a model has failed, whether another attempt can help, and what the SDK gets after the last one."""

import json
import math
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import Any, NamedTuple

from .._api_types import JsonObject
from .._errors import STEP_TIMEOUT, StepFailed, describe
from ._request_recognition import ModelRequest

_REFUSED = "model_refused"  # the `code` of each ModelError, by which it is recognized in a step record
_MAX_BODY = 8000  # characters. In UTF-8, they fit into the `message` of a record's cause
_RETRY_DELAY = re.compile(r'"retryDelay":\s*"(\d+(?:\.\d+)?)s"')  # of Gemini
_PERMANENT_ERROR = re.compile(
    "invalid|authentication|permission|not_found|too_large|billing|context_length|content_filter|policy|image"
)
_STATUS_OF_ERROR = {  # by the `code` or `type` of an error inside a stream.
    "authentication_error": 401,
    "billing_error": 402,
    "permission_error": 403,
    "not_found_error": 404,
    "request_too_large": 413,
    **dict.fromkeys(("rate_limit_error", "rate_limit_exceeded", "insufficient_quota"), 429),
    "overloaded_error": 529,
}


class ModelError(Exception):
    """An attempt to get a model's reply has failed. The user's retry condition (the option `when`) gets this error.

    Its text is the body that the SDK gets after the last attempt.
    """

    def __init__(self, status: int, body: str, *, is_transient: bool, headers: Mapping[str, str] | None = None) -> None:
        super().__init__(body)
        self.status, self.code = status, _REFUSED
        self.is_transient = is_transient
        """Whether another attempt can succeed."""
        self.headers = request_ids_in(headers or {})
        self.retry_after_ms = _delay_ms(headers or {}, body)


class SdkResponse(NamedTuple):
    """The HTTP response that the transport gives to the provider's SDK."""

    status: int
    headers: dict[str, str]
    content: bytes


def request_ids_in(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the only headers that are stored: those with the provider's request id."""
    return {name: headers[name][:200] for name in ("request-id", "x-request-id") if name in headers}


def status_error(request: ModelRequest, status: int, headers: Mapping[str, str], body: str) -> ModelError:
    """Returns the error for a response with an error status."""
    # A 429 is worth a retry unless the account's quota is used up. The header `x-should-retry` overrides the status.
    is_transient = status in (408, 409) or status >= 500 or (status == 429 and "insufficient_quota" not in body)
    is_transient = {"true": True, "false": False}.get(headers.get("x-should-retry", ""), is_transient)
    body = request.without_secrets(body)
    if len(body) > _MAX_BODY:
        body = _error_body("long_error", body[: _MAX_BODY // 6])  # escapes can make it six times as long
    return ModelError(status, body, is_transient=is_transient, headers=headers)


def reported_error(request: ModelRequest, headers: Mapping[str, str], error: Any) -> ModelError:
    """Returns the error for one that the provider has reported after the status 200."""
    details: JsonObject = error if isinstance(error, dict) else {"message": str(error)}
    code = str(details.get("code"))
    if re.fullmatch(r"[45]\d\d", code):
        status = int(code)
    else:
        # The error has no HTTP status, so derive one from its code or its type.
        kind = str(details.get("type"))
        otherwise = 400 if _PERMANENT_ERROR.search(f"{kind} {code}") else 502
        status = _STATUS_OF_ERROR.get(code) or _STATUS_OF_ERROR.get(kind, otherwise)
    return status_error(request, status, request_ids_in(headers), json.dumps({"error": details}))


def no_reply_error(request: ModelRequest, reason: str, *, status: int = 502, is_transient: bool = True) -> ModelError:
    """Returns the error for a request that has got no complete reply."""
    body = _error_body("no_answer", request.without_secrets(reason)[:1000])
    return ModelError(status, body, is_transient=is_transient)


def response_for_error(error: Exception) -> SdkResponse:
    """Returns the response for a failed step. It is the same on each host.

    The failure is not raised: an SDK would catch the exception, repeat the whole step, and in the end say only
    `Connection error`.
    """
    headers = {"content-type": "application/json", "x-should-retry": "false"}
    if not isinstance(error, StepFailed):
        status, body = 400, _error_body("runlog_error", describe(error))
    elif error.cause.code == _REFUSED and error.cause.status:
        # `cause` is the stored form of a ModelError, and `__cause__` the exception object, which has the request ids.
        status, body = error.cause.status, error.cause.message
        headers |= getattr(error.__cause__, "headers", {})
        if not body.lstrip().startswith(("{", "[")):
            headers["content-type"] = "text/plain; charset=utf-8"
    else:
        status = 504 if error.code == STEP_TIMEOUT else 502
        body = _error_body(error.code or "no_answer", str(error))
    return SdkResponse(status, headers, body.encode(errors="backslashreplace"))


def _error_body(kind: str, message: str) -> str:
    return json.dumps({"error": {"type": kind, "message": message}})


def _delay_ms(headers: Mapping[str, str], body: str) -> float | None:
    """Returns how long the provider wants the client to wait before a retry, if it says so."""
    after, in_body = headers.get("retry-after", ""), _RETRY_DELAY.search(body)
    delays = (  # each with the milliseconds of its unit
        (headers.get("retry-after-ms", ""), 1),
        (after, 1000),
        (in_body[1] if in_body else "", 1000),
    )
    for text, factor in delays:
        with suppress(ValueError):
            if 0 <= float(text) < math.inf:
                return float(text) * factor
    with suppress(ValueError, TypeError, OverflowError):
        return max(parsedate_to_datetime(after).timestamp() - time.time(), 0) * 1000
    return None
