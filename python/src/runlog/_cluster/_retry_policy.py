"""Decides how long each attempt of a request may take, when the request pauses, and when it gives up.

A request that fails at one node is retried at the next. When each node has had its turn, a growing pause comes before
each further attempt. A node is "silent" if it sends nothing within the read timeout. All times are in seconds.

A *poll* asks the node to wait up to `wait` seconds for news. It is *endless* if its `retry_timeout` is infinite. The
read timeout of an attempt is the sum of that wait, the time to upload the body, and a *response time*.
"""

import math
import random
import re
import time
from collections.abc import Callable
from http import HTTPStatus
from typing import Literal

from .._errors import RunlogError
from ._http import NoAnswer, Silence
from ._proxy_rejection_detection import ProxyResponseStreak
from ._request_failures import may_be_carried_out, unreachable_error

_RESPONSE_TIME = 15.0  # during an election, a node keeps a write for up to 10 s
_POLL_GRACE_TIME = 2.0  # the response time with which an endless poll begins
# A single address can be a proxy, which may give each request to a silent node. So the first attempts of a request that
# is usually quick get only this time. It is more than nginx needs to notice such a node.
_SHORT_TIME, _SHORT_ATTEMPTS = 4.0, 2
_QUICK_ROUTES = re.compile(r"/v1/(access|append|runs|stream|threads)\b")
_BYTES_PER_SECOND = 64_000  # the slowest network that is good enough
_MIN_PAUSE, _MAX_PAUSE, _MAX_DOUBLINGS = 0.05, 2.0, 6  # of the backoff after all nodes have failed
_TRUST_HINT = "Give the client an access file, or name the cluster's ca.crt in SSL_CERT_FILE"


class RetryPolicy:
    """Decides on the retries of one request, from what its attempts have shown."""

    def __init__(
        self, path: str, address_count: int, *, wait: float, retry_timeout: float, is_outcome_unknown: bool
    ) -> None:
        self.deadline = time.monotonic() + retry_timeout
        self.proxy_responses = ProxyResponseStreak()
        """Counts the responses in a row that have come from a proxy, and not from a node."""
        self.is_outcome_unknown = is_outcome_unknown
        """Whether a failed attempt may have been carried out."""
        self.was_node_silent = False
        """Whether the last attempt has found its node silent."""
        self._address_count = address_count
        self._wait = wait
        self._attempts = 0
        self._short_attempts_left = _SHORT_ATTEMPTS if _begins_with_short_attempts(path, address_count) else 0
        # A poll that is retried for ever loses nothing by leaving a silent node early. So it begins with a short
        # response time, which grows after each silence in case the network is only slow.
        is_endless_poll = wait and retry_timeout == math.inf
        self._response_time = _POLL_GRACE_TIME if is_endless_poll else _RESPONSE_TIME

    @property
    def earlier_pauses(self) -> int:
        """The number of pauses before the one that is due now. It has a meaning only after `decide` says "pause"."""
        return self._attempts - self._address_count

    def begin_attempt(self, size: int) -> float:
        """Counts an attempt with a body of this size, and returns its read timeout."""
        self._attempts += 1
        response_time = min(self._response_time, _SHORT_TIME) if self._short_attempts_left else self._response_time
        return self._wait + response_time + _upload_time(size)

    def record_no_response(self, url: str, error: NoAnswer) -> RunlogError:
        """Returns the error for a connection that has failed or stayed silent. It raises if a retry is useless."""
        failure = unreachable_error(url, error)
        self.is_outcome_unknown = True  # the node may have got the request all the same
        self.was_node_silent = isinstance(error, Silence)
        if self.was_node_silent:
            self._response_time = min(1.5 * self._response_time, _RESPONSE_TIME)
        self.proxy_responses.reset()
        if "CERTIFICATE_VERIFY_FAILED" in failure.detail and self._has_tried_each_node():
            raise RunlogError(failure.code, f"{failure.detail}. {_TRUST_HINT}") from error
        return failure

    def record_failed_response(self, status: int, failure: RunlogError) -> None:
        """Records the error of a node, or a proxy response."""
        self.is_outcome_unknown |= may_be_carried_out(status)
        # A 504 of a proxy means that the node behind it is silent.
        self.was_node_silent = failure.code == "unreachable" and status == HTTPStatus.GATEWAY_TIMEOUT

    def decide(self, failure: RunlogError, extra_time: Callable[[], float]) -> Literal["retry", "pause", "give up"]:
        """Returns what follows a failed attempt. `extra_time` returns by how much the caller extends the deadline."""
        if self._short_attempts_left and isinstance(failure.__cause__, Silence):
            self._short_attempts_left -= 1
            return "retry"  # this attempt had little time
        if not self._has_tried_each_node():
            return "retry"
        is_overdue = time.monotonic() >= self.deadline + extra_time()
        if is_overdue or failure.code == "archive_damaged":  # no wait repairs the archive
            return "give up"
        return "pause"

    def _has_tried_each_node(self) -> bool:
        return self._attempts >= self._address_count


def read_timeout_without_retry(path: str, address_count: int, size: int) -> float:
    """Returns the read timeout of a request that is sent only once."""
    response_time = _SHORT_TIME if _begins_with_short_attempts(path, address_count) else _RESPONSE_TIME
    return response_time + _upload_time(size)


def pause_time(earlier_pauses: int) -> float:
    """Returns an exponential backoff with jitter."""
    backoff: float = min(_MAX_PAUSE, _MIN_PAUSE * 2 ** min(earlier_pauses, _MAX_DOUBLINGS))
    return backoff * random.uniform(0.5, 1)


def _begins_with_short_attempts(path: str, address_count: int) -> bool:
    return address_count == 1 and bool(_QUICK_ROUTES.match(path))


def _upload_time(size: int) -> float:
    return size / _BYTES_PER_SECOND
