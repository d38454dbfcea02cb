"""Checks that the cluster has the level of this package. A level is the version of the rules that all nodes use.

A node ignores the fields and parameters that it does not know. So a client sends no other request until it has seen the
level. A level never goes down, so once is enough.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable

from .._errors import RunlogError

PACKAGE_LEVEL = 20
"""The level of the nodes that this package was released with."""

_GRACE_TIME = 3.0  # a cluster needs a moment to raise its level
_PAUSE = 0.2


class LevelCheck:
    """Remembers that a client has seen the level. All copies of the client share it."""

    def __init__(self) -> None:
        self.has_passed = False

    async def require(self, read_level: Callable[[], Awaitable[int | None]]) -> None:
        """Raises RunlogError with the code `upgrade_pending` if the level stays too low for the grace time."""
        deadline = math.inf
        while not self.has_passed:
            level = await read_level()
            if level and level >= PACKAGE_LEVEL:
                self.has_passed = True
                return
            deadline = min(deadline, time.monotonic() + _GRACE_TIME)
            await asyncio.sleep(_PAUSE)
            if time.monotonic() >= deadline and not self.has_passed:
                raise _too_low_error(level)


def _too_low_error(level: int | None) -> RunlogError:
    found = f"has level {level}" if level else "reports no level"
    remedy = "Upgrade all nodes first, and run them without --hold-level"
    return RunlogError(
        "upgrade_pending", f"this package needs level {PACKAGE_LEVEL}, but the cluster {found}. {remedy}"
    )
