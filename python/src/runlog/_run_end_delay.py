"""Delays the end of a run while functions of the user still run.

The function of a step can outlive its step, for example after a timeout or a cancel. The end of the run can start other
work, such as a deferred child that cleans up. That work must not overlap with the function. The cluster says in the run
whether any such work follows.
"""

import asyncio
import contextlib
import math
from collections.abc import Callable

from ._api_types import JsonObject
from ._cluster._api_paths import run_path
from ._errors import RunlogError
from ._hosted_run_state import HostedRun
from ._runtime._own_tasks import start_task

_POLL_INTERVAL = 0.5  # between two reads of the run
_MAX_END_DELAY = 10.0  # seconds. By default, a host has as long to end a run after a cancel


async def delay_end(hosted: HostedRun, status: str) -> None:
    """Waits for the functions, if an end with this status starts a deferred child. `endWaits` lists such statuses."""
    await _await_functions_while(hosted, lambda run: status in run.get("endWaits", ()), _MAX_END_DELAY)


async def delay_end_after_cancel(hosted: HostedRun) -> None:
    """Waits for the functions while the run has `cancelWaits`, which says that its end lets other work begin.

    This needs no timeout, because the cluster ends a cancelled run itself if its host takes too long.
    """
    await _await_functions_while(hosted, lambda run: run.get("cancelWaits"))


async def _await_functions_while(
    hosted: HostedRun, has_work_following: Callable[[JsonObject], object], within: float | None = None
) -> None:
    """Waits until the user's functions have returned, but only while the run in the cluster has work following."""

    async def poll() -> None:
        with contextlib.suppress(RunlogError):
            while has_work_following(
                await hosted.host.nodes.read(run_path(hosted.held_run.run_id), retry_timeout=math.inf, urgent=True)
            ):
                await asyncio.sleep(_POLL_INTERVAL)

    returned = hosted.held_run.functions.returned()
    if not returned.done():
        polling = start_task(poll())
        try:
            await asyncio.wait([returned, polling], timeout=within, return_when=asyncio.FIRST_COMPLETED)
        finally:
            polling.cancel()
