"""The clock by which the steps of one run wait. Its times are milliseconds since 1970.

A wait is stored with its end, and another host can continue it. The clocks of hosts differ, so the record also says how
the writer's clock relates to the log's time. In tests, a temporary node can skip time, and this clock follows it.
"""

import asyncio
import math
import time
from collections.abc import Callable
from datetime import datetime, timedelta

from ._api_types import JsonObject, LeasedRun

_MAX_SECONDS = 1e9
_MAX_DRIFT = 1000  # after a larger difference, somebody has set the clock of this host
_MAX_DRIFT_IN_TESTS = 2
# The cluster's clock can seem so far ahead only because its response took time.
_MAX_RESPONSE_TIME = 2000


def wall_time() -> float:
    """Returns the time of this host's clock."""
    return time.time() * 1000


class Clock:
    """Follows the clock of this host, unless that is set during the run. No wait ends early because of any clock."""

    def __init__(self, run: LeasedRun, requested_at: float) -> None:
        """`run` is the cluster's response to a request that was sent at the monotonic time `requested_at`."""
        # A test can freeze the clocks of the module time. Its waits must still end, also directly after a skip.
        is_test = run.get("skippedMs") is not None
        self._steady_time = asyncio.get_running_loop().time if is_test else time.monotonic
        self._max_drift = _MAX_DRIFT_IN_TESTS if is_test else _MAX_DRIFT
        self._start_wall_time = wall_time()
        self._start_steady_time = self._steady_time()
        now, cluster_time = run.get("now"), run.get("clock")
        self.skew: int = math.floor(now - self._start_wall_time) if now else 0
        """The log's time is at least so far ahead."""
        # The log's time is at most so far ahead, because the response can be as old as the request.
        self._max_skew = self.skew + math.ceil(max(time.monotonic() - requested_at, 0) * 1000)
        self._leaps: int | None = run.get("leaps")  # how far the log's time has moved while no leader measured it
        # How far the clock on which the nodes agree is ahead of this host's.
        self._cluster_ahead = cluster_time - self._start_wall_time if cluster_time else None
        self._skipped_before: int | None = run.get("skippedMs")
        self._skipped = 0
        self.on_skip: Callable[[], None] = lambda: None
        """Is called when a test has moved the time."""

    @property
    def can_skip(self) -> bool:
        """Whether the run is at a temporary node, whose time a test can skip."""
        return self._skipped_before is not None

    def skip_to(self, total: int) -> None:
        """Follows a temporary node, which has skipped `total` milliseconds since its start."""
        if self._skipped_before is not None and total - self._skipped_before > self._skipped:
            self._skipped = total - self._skipped_before
            self.on_skip()

    def now(self) -> float:
        """Returns the time."""
        return self.of_wall_time(wall_time())

    def after(self, seconds: float) -> int:
        """Returns the time after a duration. It is rounded up, so that no wait ends early."""
        return math.ceil(self.now() + min(seconds, _MAX_SECONDS) * 1000)

    def of_wall_time(self, moment: float) -> float:
        """Converts a time of this host's wall clock, such as one that the agent has named, to this clock."""
        expected_wall_time = self._start_wall_time + (self._steady_time() - self._start_steady_time) * 1000
        difference = expected_wall_time - wall_time()
        was_set = abs(difference) > self._max_drift
        return moment + self._skipped + (difference if was_set else 0)

    def for_cluster(self, moment: datetime) -> datetime:
        """Converts a time that the agent has named to the clock on which the nodes agree. It never gets earlier."""
        ahead = 0 if self._cluster_ahead is None else self._cluster_ahead + self.of_wall_time(0)
        return moment + timedelta(milliseconds=ahead) if ahead > _MAX_RESPONSE_TIME else moment

    def wait_fields(self, until: int) -> JsonObject:
        """Returns the fields of a record from which a host with another clock learns when a wait ends."""
        if self._leaps is None:
            return {"until": until}
        return {"until": until, "clock": {"skew": self._max_skew, "leaps": self._leaps}}

    def convert(self, record: JsonObject) -> None:
        """Changes the `until` in the record of another host to this clock."""
        clock = record.get("clock")
        if self._leaps is None or not isinstance(clock, dict) or not record.get("until"):
            return
        shift = clock["skew"] - self.skew
        if shift < 0:  # the log's time may have jumped. Then the hosts are right
            shift = min(0, shift + max(0, self._leaps - clock["leaps"]))
        record["until"] += shift
