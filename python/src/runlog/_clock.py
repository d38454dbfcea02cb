"""The clock by which the steps of one run wait. Its times are milliseconds since 1970.

Host A begins a sleep of 60 s at 12:00:00, stores its end as 12:01:00, and dies. The clock of host B is 3 s behind, so B
must wake at its own 12:00:57. To find that out, both compare their clocks with the log's time, which the cluster gives
to events. A stores its difference, the *skew*, in the record, and B subtracts its own.

No wait may end early, also if somebody sets the host's wall time during the run. This clock ignores such a change.
"""

import asyncio
import math
import time
from collections.abc import Callable
from datetime import datetime, timedelta

from ._api_types import JsonObject, LeasedRun

_MAX_SECONDS = 1e9  # a longer wait, such as an infinite one, is cut to these 31 years
_MAX_DRIFT_MS = 1000  # if the wall time drifts further from the monotonic time, somebody has set it
_MAX_DRIFT_MS_IN_TESTS = 2
_MAX_RESPONSE_MS = 2000  # a smaller lead of the nodes' time of day may only be the latency of their response


def wall_time() -> float:
    """Returns this host's time of day."""
    return time.time() * 1000


class Clock:
    """The wall time, without changes during the run, and plus the time that a test has skipped."""

    def __init__(self, run: LeasedRun, requested_at: float) -> None:
        """`run` is the cluster's response to a request that was sent at the monotonic time `requested_at`."""
        # Only the node of a test sends `skippedMs`. A test can freeze the clocks of the module `time`, but its waits
        # must still end, also directly after a skip. So it uses the event loop's time, and tolerates almost no drift.
        is_test = run.get("skippedMs") is not None
        self._steady_time = asyncio.get_running_loop().time if is_test else time.monotonic
        self._max_drift = _MAX_DRIFT_MS_IN_TESTS if is_test else _MAX_DRIFT_MS
        self._start_wall_time = wall_time()
        self._start_steady_time = self._steady_time()

        log_time, cluster_time = run.get("now"), run.get("clock")
        self.skew: int = math.floor(log_time - self._start_wall_time) if log_time else 0
        """The log's time is at least so far ahead of this clock."""
        # The log's time is at most so far ahead, because the response can be as old as the request.
        self._max_skew = self.skew + math.ceil(max(time.monotonic() - requested_at, 0) * 1000)
        self._leaps: int | None = run.get("leaps")
        """How far the log's time has jumped in total, at changes of the leader. None if the node does not say."""
        # How far the nodes' time of day, which is not the log's time, is ahead of this host's.
        self._cluster_ahead = cluster_time - self._start_wall_time if cluster_time else None

        self._skipped_before: int | None = run.get("skippedMs")  # how far the node had skipped at its response
        self._skipped = 0  # how far it has skipped since
        self.on_skip: Callable[[], None] = lambda: None
        """Is called when a test has moved the time."""

    def now(self) -> float:
        """Returns the time."""
        return self.of_wall_time(wall_time())

    def after(self, seconds: float) -> int:
        """Returns the time after a duration. It is rounded up, so that no wait ends early."""
        return math.ceil(self.now() + min(seconds, _MAX_SECONDS) * 1000)

    def of_wall_time(self, moment: float) -> float:
        """Converts a wall time, such as one that the agent has named, to this clock."""
        return moment + self._skipped + self._wall_time_correction()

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
        shift = clock["skew"] - self.skew  # in the example, -3 s
        # It is also -3 s if both clocks agree, and the log's time has jumped 3 s since the record. The wait would then
        # end too early. So a negative shift counts only as far as jumps do not explain it.
        if shift < 0:
            jumped_since = max(0, self._leaps - clock["leaps"])
            shift = min(0, shift + jumped_since)
        record["until"] += shift

    def for_cluster(self, moment: datetime) -> datetime:
        """Converts a wall time to the nodes' time of day, by which interrupts expire. It never gets earlier."""
        if self._cluster_ahead is None:
            return moment
        change_since_start = self._skipped + self._wall_time_correction()
        ahead = self._cluster_ahead + change_since_start
        return moment + timedelta(milliseconds=ahead) if ahead > _MAX_RESPONSE_MS else moment

    @property
    def can_skip(self) -> bool:
        """Whether the run is at the node of a test, which can skip time."""
        return self._skipped_before is not None

    def skip_to(self, total: int) -> None:
        """Follows the node of a test, which has skipped `total` milliseconds since its start."""
        if self._skipped_before is not None and total - self._skipped_before > self._skipped:
            self._skipped = total - self._skipped_before
            self.on_skip()

    def _wall_time_correction(self) -> float:
        """Returns how far somebody has set the wall time back during the run, or 0."""
        expected_wall_time = self._start_wall_time + (self._steady_time() - self._start_steady_time) * 1000
        difference = expected_wall_time - wall_time()
        return difference if abs(difference) > self._max_drift else 0
