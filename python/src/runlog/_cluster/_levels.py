"""Checks the level of the cluster, which is the version of the rules that all its nodes use.

An older node silently ignores the fields and parameters that it does not know. So a call checks the level before it
uses a newer feature. The names are those of event/cluster_members.go.
"""

import asyncio
import time

from .._errors import RunlogError
from ._nodes import Nodes

LEVEL_8_CLAIMS = 8
"""The level with queues and claims."""
LEVEL_9_RETRIES = 9
"""The level with retries, filters, the metadata of threads, and restricted interrupts."""
LEVEL_10_ENDINGS = 10
"""The level with the timeouts of runs, deferred children and forced retries."""
LEVEL_11_JOBS = 11
"""The level with `keep_waiting`, priorities, the settings of agents, and schedules."""
LEVEL_12_CHANGES = 12
"""The level whose changes include deletions and patches, and that has the filter `thread_prefix`."""
LEVEL_13_LIFETIMES = 13
"""The level with summaries, retries from a step, interrupts that have `expects`, and the options of a deletion."""
LEVEL_15_IDLE_RUNS = 15
"""The level that lists threads without children."""
LEVEL_16_CANCEL_CAUSES = 16
"""The level with the option `retry_kept`."""
LEVEL_16_UNSET_FIELDS = 16
"""The level at which a deferred child learns which fields of its input were not set."""
LEVEL_18_OUTCOMES = 18
"""The level whose statistics have intervals, groups and inherited metadata."""

_UPGRADE_TIME = 3.0  # a new cluster needs a moment to learn the versions of its nodes


class Levels:
    """Caches the level of the cluster, and reads it again only if it is too low. A level never goes down."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._known_level = 0

    async def require(self, level: int, what: str, retry_timeout: float = 30.0) -> None:
        """Raises RunlogError with the code `upgrade_pending` unless the cluster has a level.

        `what` names the feature.
        """
        deadline = time.monotonic() + _UPGRADE_TIME
        while not await self.has(level, retry_timeout):
            if time.monotonic() >= deadline:
                why = f"a node has an older version that would ignore {what}, or runs with --hold-level"
                raise RunlogError("upgrade_pending", why)
            self._nodes.switch_from(self._nodes.current)  # another node may know the new level already
            await asyncio.sleep(0.2)

    async def has(self, level: int, retry_timeout: float = 30.0) -> bool:
        """Returns whether the cluster has a level now."""
        if self._known_level < level:
            try:
                access = await self._nodes.send("GET", "/v1/access", retry_timeout=retry_timeout)
                self._known_level = max(self._known_level, int(access.get("level") or 0))
            except RunlogError as error:
                if error.code != "not_found":  # a node from before access control lacks this route
                    raise
        return self._known_level >= level
