"""What the oldest node of a cluster can do. Older nodes ignore the members and parameters that they do not know."""

import asyncio
import time

from .._errors import RunlogError
from ._nodes import Nodes

QUEUES = 8
"""The level with queues and claims."""
DAILY_WORK = 9
"""The level with retries, filters, the metadata of threads, and restricted questions."""
ENDINGS = 10
"""The level with the timeouts of runs, deferred children and forced retries."""
JOBS = 11
"""The level with `keep_waiting`, priorities, the settings of agents, and schedules."""
CHANGES = 12
"""The level whose changes include deletions and patches, and that has the filter `thread_prefix`."""
LIFETIMES = 13
"""The level with questions that have `expects`, and with the options of a deletion."""
IDLE_RUNS = 15
"""The level that lists threads without children."""
CANCEL_CAUSES = 16
"""The level with the option `retry_kept`."""
UNSET_FIELDS = 16
"""The level at which a deferred child learns which fields of its input were not set."""

_UPGRADE_TIME = 3.0  # a new cluster needs a moment to learn the versions of its nodes


class Levels:
    """Asks for the level of the cluster until it is high enough. A level never goes down."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._known = 0

    async def require(self, level: int, what: str, patience: float = 30.0) -> None:
        """Raises RunlogError with the code `upgrade_pending` unless the cluster has a level."""
        deadline = time.monotonic() + _UPGRADE_TIME
        while not await self.has(level, patience):
            if time.monotonic() >= deadline:
                why = f"a node has an older version that would ignore {what}, or runs with --hold-level"
                raise RunlogError("upgrade_pending", why)
            self._nodes.leave(self._nodes.current)
            await asyncio.sleep(0.2)

    async def has(self, level: int, patience: float = 30.0) -> bool:
        """Returns whether the cluster has a level now."""
        if self._known < level:
            try:
                access = await self._nodes.send("GET", "/v1/access", patience=patience)
                self._known = max(self._known, int(access.get("level") or 0))
            except RunlogError as error:
                if error.code != "not_found":  # that is a node from before access control
                    raise
        return self._known >= level
