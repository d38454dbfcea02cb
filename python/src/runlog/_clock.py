"""The clock by which the steps of one run wait. Its times are milliseconds since 1970."""

import asyncio
import math
import time
from collections.abc import Callable
from datetime import datetime, timedelta

from ._events import Json

_MAX_SECONDS = 1e9
_MAX_DRIFT = 1000  # after a larger difference, somebody has set the clock of this host
_MAX_DRIFT_IN_TESTS = 2
_MAX_ANSWER_TIME = 2000


def wall_time() -> float:
    """Returns the time of this host's clock."""
    return time.time() * 1000


class Clock:
    """Follows the clock of this host, unless that is set during the run. No wait ends early because of any clock."""

    def __init__(self, run: Json, asked: float) -> None:
        """The cluster has answered with `run` after the monotonic time `asked`."""
        # A test can freeze the clocks of the module time. Its waits must still end, also directly after a skip.
        is_test = run.get("skippedMs") is not None
        self._steady_time = asyncio.get_running_loop().time if is_test else time.monotonic
        self._max_drift = _MAX_DRIFT_IN_TESTS if is_test else _MAX_DRIFT
        self._wall, self._began = wall_time(), self._steady_time()
        now = run.get("now")
        self.skew: int = math.floor(now - self._wall) if now else 0
        """The log's time is at least so far ahead."""
        self._most_skew = self.skew + math.ceil(max(time.monotonic() - asked, 0) * 1000)
        self._leaps: int | None = run.get("leaps")  # how far the log's time has moved while no leader measured it
        self._cluster_ahead: float | None = run["clock"] - self._wall if run.get("clock") else None
        self._skipped_before: int | None = run.get("skippedMs")
        self._skipped = 0
        self.on_skip: Callable[[], None] = lambda: None
        """Is called when a test has moved the time."""

    @property
    def can_skip(self) -> bool:
        """Whether the run is at a temporary node."""
        return self._skipped_before is not None

    def skip_to(self, total: int) -> None:
        """Follows a temporary node, whose skips have reached a sum."""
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
        """Converts a time that the agent has named."""
        difference = self._wall + (self._steady_time() - self._began) * 1000 - wall_time()
        return moment + self._skipped + (difference if abs(difference) > self._max_drift else 0)

    def for_cluster(self, moment: datetime) -> datetime:
        """Converts a time that the agent has named to the clock on which the nodes agree. It never gets earlier."""
        ahead = 0 if self._cluster_ahead is None else self._cluster_ahead + self.of_wall_time(0)
        return moment + timedelta(milliseconds=ahead) if ahead > _MAX_ANSWER_TIME else moment

    def members(self, until: int) -> Json:
        """Returns the members of a record from which a host with another clock learns when a wait ends."""
        clock = {"skew": self._most_skew, "leaps": self._leaps}
        return {"until": until} | ({} if self._leaps is None else {"clock": clock})

    def convert(self, record: Json) -> None:
        """Changes the `until` in the record of another host to this clock."""
        clock = record.get("clock")
        if self._leaps is None or not isinstance(clock, dict) or not record.get("until"):
            return
        shift = clock["skew"] - self.skew
        if shift < 0:  # the log's time may have jumped. Then the hosts are right
            shift = min(0, shift + max(0, self._leaps - clock["leaps"]))
        record["until"] += shift
