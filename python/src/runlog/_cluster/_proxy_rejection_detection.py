"""Detects when it is useless to retry a request to which a proxy keeps responding.

A proxy in front of the nodes can respond to a request itself, for example with an error page. Often the fault is
temporary, as in a deploy, and the request is retried. It is permanent if the address is wrong, the body is too large,
or a firewall blocks the body. All times are in seconds.
"""

import math
import time
from http import HTTPStatus

from .._errors import RunlogError
from ._http import Response
from ._proxy_responses import problem_of
from ._request_failures import TRANSIENT_STATUSES, is_transient

BLOCKED_TIME = 60.0
"""If a request gets only proxy responses for so long, while others succeed, a firewall objects to its body."""
_WRONG_ADDRESS_TIME = 3.0  # a deploy of a proxy is shorter
_SMALL_BYTES = 4096  # no proxy has a lower limit for bodies. A 413 for a smaller one is a fault like any other


class ProxyResponseStreak:
    """Counts the proxy responses that one request gets in a row. The status of a temporary fault resets it."""

    def __init__(self) -> None:
        self.count = 0
        self._began_at = 0.0

    @property
    def duration(self) -> float:
        """The time since the first of these responses."""
        return time.monotonic() - self._began_at

    def add(self, status: int) -> None:
        """Records a proxy response."""
        if not self.count:
            self._began_at = time.monotonic()
        self.count = 0 if is_transient(status) else self.count + 1

    def reset(self) -> None:
        """Records an attempt that has ended without a proxy response."""
        self.count = 0


class RejectionDetector:
    """Compares the failures of one request with the successes of all requests of its client."""

    def __init__(self, address_count: int) -> None:
        self._address_count = address_count
        self.has_reached_node = False
        """Whether runlog itself has ever responded."""
        # The first and the last of a series of successes without a long pause.
        self._first_success_at, self._last_success_at = 0.0, -math.inf

    def record_success(self) -> None:
        """Records that runlog has carried out a request. Any thread may call this."""
        self.has_reached_node = True
        now = time.monotonic()
        # After a long pause, `_time_of_successes` is 0, so a new series begins now.
        self._first_success_at, self._last_success_at = now - self._time_of_successes(), now

    def error_of(self, response: Response, body: bytes, streak: ProxyResponseStreak, size: int = 0) -> RunlogError:
        """Returns the error for a response that is not the expected one. It raises the error if a retry is useless.

        `size` is that of the request's body.
        """
        failure = problem_of(response, body)
        is_from_proxy = failure.code == "unreachable"
        if is_from_proxy:
            streak.add(response.status)
            is_final = self._is_wrong_address(response.status, streak, size)
        else:
            streak.reset()
            self.has_reached_node = True
            is_final = response.status not in TRANSIENT_STATUSES
        if is_final:
            raise failure
        return failure

    def rejection(
        self, status: int, streak: ProxyResponseStreak, size: int, *, is_long_poll: bool
    ) -> RunlogError | None:
        """Returns an error if a proxy rejects a request of this size for good.

        A long poll never counts as blocked by a firewall.
        """
        if streak.count < self._address_count:  # another address may still pass the request on
            return None
        if _is_over_limit(status, size):
            return RunlogError("too_large", "a proxy rejected the request as too large")
        if not is_long_poll and self._is_blocked_by_firewall(streak, size):
            # The error has the same code as for a large body, because callers treat both alike.
            detail = f"a proxy keeps rejecting this request with the status {status}, although it passes others on"
            return RunlogError("too_large", detail)
        return None

    def _is_wrong_address(self, status: int, streak: ProxyResponseStreak, size: int) -> bool:
        """Returns whether each address keeps giving proxy responses such as 404, and no node has ever responded."""
        if self.has_reached_node or _is_over_limit(status, size):
            return False
        return streak.count >= self._address_count and streak.duration >= _WRONG_ADDRESS_TIME

    def _is_blocked_by_firewall(self, streak: ProxyResponseStreak, size: int) -> bool:
        """Returns whether a request with content has long been rejected while other requests have succeeded."""
        has_content = size > len("{}")
        return has_content and min(streak.duration, self._time_of_successes()) >= BLOCKED_TIME

    def _time_of_successes(self) -> float:
        """Returns for how long requests have been succeeding without a long pause."""
        now = time.monotonic()
        return now - self._first_success_at if now - self._last_success_at < BLOCKED_TIME / 2 else 0.0


def _is_over_limit(status: int, size: int) -> bool:
    return status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE and size > _SMALL_BYTES
