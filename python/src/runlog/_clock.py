"""The clock by which the steps of one run wait. Its times are milliseconds since 1970.

A wait is stored with its end, and another host can continue it. The clocks of hosts differ, so the record also says how
the writer's clock relates to the log's time. Four times occur here:

- The *wall time* is the host's time of day, which somebody can set.
- *This clock* is the wall time without the changes that were made to it during the run.
- The *log's time* is the one that the cluster gives to events. It can jump, or *leap*, between the terms of leaders.
- The *cluster's clock* is the time of day that a majority of the nodes has reached. Interrupts expire by it.

A test can make a temporary node *skip* time. This clock then skips as far.
"""

import asyncio
import math
import time
from collections.abc import Callable
from datetime import datetime, timedelta

from ._api_types import JsonObject, LeasedRun

_MAX_SECONDS = 1e9  # a longer wait, such as an infinite one, is cut to these 31 years
# If the wall time drifts from the monotonic time by more milliseconds, somebody has set the host's clock.
_MAX_DRIFT = 1000
_MAX_DRIFT_IN_TESTS = 2
# If the cluster's clock is ahead by at most so many milliseconds, that may only be the latency of its response.
_MAX_RESPONSE_TIME = 2000


def wall_time() -> float:
    """Returns the time of this host's clock."""
    return time.time() * 1000


class Clock:
    """Follows the clock of this host, unless that is set during the run. No wait ends early because of any clock."""

    def __init__(self, run: LeasedRun, requested_at: float) -> None:
        """`run` is the cluster's response to a request that was sent at the monotonic time `requested_at`."""
        # Only a temporary node sends `skippedMs`. A test can freeze the clocks of the module `time`, but its waits must
        # still end, also directly after a skip. So a test uses the event loop's time, and tolerates almost no drift.
        is_test = run.get("skippedMs") is not None
        self._steady_time = asyncio.get_running_loop().time if is_test else time.monotonic
        self._max_drift = _MAX_DRIFT_IN_TESTS if is_test else _MAX_DRIFT
        self._start_wall_time = wall_time()
        self._start_steady_time = self._steady_time()
        log_time, cluster_time = run.get("now"), run.get("clock")
        self.skew: int = math.floor(log_time - self._start_wall_time) if log_time else 0
        """The log's time is at least so far ahead of this clock."""
        # The log's time is at most so far ahead, because the response can be as old as the request.
        self._max_skew = self.skew + math.ceil(max(time.monotonic() - requested_at, 0) * 1000)
        self._leaps: int | None = run.get("leaps")  # the sum of all leaps of the log's time
        # How far the cluster's clock is ahead of the wall time.
        self._cluster_ahead = cluster_time - self._start_wall_time if cluster_time else None
        self._skipped_before: int | None = run.get("skippedMs")  # how far the node had skipped at its response
        self._skipped = 0  # how far it has skipped since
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
        """Converts a time that the agent has named to the cluster's clock. It never gets earlier."""
        # `_cluster_ahead` was measured at the cluster's response. `of_wall_time(0)` is the offset of this clock from
        # the wall time, and so adds the skips and the changes of the wall time since then.
        ahead = 0 if self._cluster_ahead is None else self._cluster_ahead + self.of_wall_time(0)
        return moment + timedelta(milliseconds=ahead) if ahead > _MAX_RESPONSE_TIME else moment

    def wait_fields(self, until: int) -> JsonObject:
        """Returns the fields of a record from which a host with another clock learns when a wait ends."""
        if self._leaps is None:
            return {"until": until}
        return {"until": until, "clock": {"skew": self._max_skew, "leaps": self._leaps}}

    def convert(self, record: JsonObject) -> None:
        """Changes the `until` in the record of another host to this clock.

        `shift` is how far this clock seems ahead of the writer's. It is -3 s if this clock is 3 s behind. But it is
        also -3 s if both clocks agree, and the log's time has leaped 3 s since. Adding it would then end the wait too
        early. So a negative `shift` counts only as far as leaps do not explain it.
        """
        clock = record.get("clock")
        if self._leaps is None or not isinstance(clock, dict) or not record.get("until"):
            return
        shift = clock["skew"] - self.skew
        if shift < 0:
            shift = min(0, shift + max(0, self._leaps - clock["leaps"]))
        record["until"] += shift
