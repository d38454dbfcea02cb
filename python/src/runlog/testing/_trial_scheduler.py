"""Runs the trials of a crash test side by side on one cluster, and skips the time in which they only wait.

A trial is one run of the agent with at most one crash. All trials share the cluster's clock, so the scheduler polls
them in rounds. If all are idle, it moves the clock to the next due time. An idle trial with nothing due has ended, or
is stuck.
"""

import asyncio
import functools
import math
from collections.abc import Iterable

from .._run import Run
from ._test_cluster import LONGEST_SKIP, TestCluster, jump
from ._trial import Trial
from ._trial_report import Report, report_of

Ending = Report | str
"""How a trial has ended: with its report, or with a message that says why its run does not end."""

_POLL_INTERVAL = 0.003
# Seconds of idleness after which trials count as stuck. A run that waits for its caller or for a limit becomes ready
# only a moment after its cause.
_STUCK_TIME = 0.25


class TrialScheduler:
    """Skips time only while all trials are idle, and only until something is due. So waits end in their real order."""

    def __init__(self, cluster: TestCluster, now: float, timeout: float) -> None:
        """`now` is the time of the log. A test can have frozen the clocks of the module `time`."""
        self._clock = asyncio.get_running_loop().time
        self._ahead = now - self._clock()  # the offset from the event loop's clock to the log's clock
        self._cluster, self._timeout = cluster, timeout
        self._trials: dict[str, Trial] = {}  # by their prefixes
        self._time_left: dict[Trial, float] = {}  # the seconds that each running trial may still work
        self._servers: dict[str | None, asyncio.Task[None]] = {}
        self._skipped, self._stuck_since = 0.0, math.inf

    @property
    def running(self) -> int:
        """The number of trials that have not ended."""
        return len(self._time_left)

    async def start(self, trials: Iterable[Trial]) -> None:
        """Adds trials."""
        for trial in trials:
            self._trials[trial.prefix], self._time_left[trial] = trial, self._timeout
            await trial.start()
            for name in trial.agents.keys() - self._servers.keys():
                agent = functools.partial(self._work, name)
                self._servers[name] = asyncio.create_task(self._cluster.log.serve(agent, agent=name))

    async def endings(self) -> dict[Trial, Ending]:
        """Returns as soon as some trials have ended."""
        while not (ended := await self._round()):
            for server in self._servers.values():
                if server.done():
                    server.result()
        for trial in ended:
            del self._time_left[trial]
            await trial.stop()
        return ended

    async def close(self) -> None:
        """Stops the hosts."""
        for server in self._servers.values():
            server.cancel()
        await asyncio.gather(*self._servers.values(), return_exceptions=True)

    def _now(self) -> float:
        return self._clock() + self._ahead

    async def _work(self, name: str | None, run: Run) -> object:
        prefix = run.thread_id.partition(":")[0] + ":"
        return await self._trials[prefix].work(run, name)

    async def _round(self) -> dict[Trial, Ending]:
        """Checks all trials once, skips time if they are all idle, and returns those that have ended."""
        began, trials = self._clock(), [*self._time_left]
        # For each trial: None while it works, or else the seconds until something is due in it.
        seconds_until_due = await asyncio.gather(*(trial.check_idle(self._now) for trial in trials))
        dues = dict(zip(trials, seconds_until_due, strict=True))
        all_idle = None not in dues.values() and all(trial.is_still_idle for trial in trials)
        due = min((due for due in dues.values() if due is not None), default=math.inf)

        # End the trials in which nothing will happen any more.
        if all_idle and due == math.inf:
            self._stuck_since = min(self._stuck_since, began)
        else:
            self._stuck_since = math.inf
        is_stuck = began > self._stuck_since + _STUCK_TIME
        without_due = [one for one in trials if dues[one] == math.inf]
        if over := [one for one in without_due if is_stuck or all(run["ended"] for run in one.runs)]:
            self._stuck_since = math.inf
            return dict(zip(over, await asyncio.gather(*map(_ending_of, over)), strict=True))

        # Skip to the next due time, or give the working trials a moment.
        skips = all_idle and due < math.inf
        if skips:
            seconds = min(math.ceil(max(due, 0) * 1000) / 1000, LONGEST_SKIP)
            self._ahead = await jump(self._cluster.url, seconds) - self._clock()
            self._skipped += seconds
            for probe in (probe for trial in trials for probe in trial.probes):
                probe.held_run.clock.skip_to(round(self._skipped * 1000))  # otherwise the next round could skip again
        else:
            await asyncio.sleep(_POLL_INTERVAL)

        # Charge this round to the timeout of each trial that has worked or skipped.
        for trial in trials:
            if skips or dues[trial] is None:
                self._time_left[trial] -= self._clock() - began
        late = [trial for trial in trials if self._time_left[trial] <= 0]
        return {trial: f"It still works after {self._timeout:g} s, {trial.describe_open_steps()}." for trial in late}


async def _ending_of(trial: Trial) -> Ending:
    return trial.obstacle() or await report_of(trial)
