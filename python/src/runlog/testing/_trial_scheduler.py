"""Runs the trials of a crash test side by side on one cluster, and skips the time in which they only wait.

A trial is one run of the agent with at most one crash. All trials share the cluster's clock, so the scheduler polls
them in rounds. If all are idle, it moves the clock to the next due time. An idle trial with nothing due has ended, or
is stuck.
"""

import asyncio
import functools
import math
from collections.abc import Iterable
from typing import NamedTuple

from .._run import Run
from .._runtime._own_tasks import start_task
from ._stuck_trials import describe_open_steps, why_stuck
from ._test_cluster import LONGEST_SKIP, TestCluster, jump
from ._trial import Trial
from ._trial_results import Report, report_of

Ending = Report | str
"""How a trial has ended: with its report, or with a message that says why its run does not end."""

_POLL_INTERVAL = 0.003
# If all trials are idle with nothing due for so many seconds, they count as stuck. The delay is needed because a run
# becomes ready only a moment after its caller has ended, or after its concurrency limit has room again.
_STUCK_TIME = 0.25


class _Poll(NamedTuple):
    """The state of all running trials at one moment."""

    began_at: float
    seconds_until_due: dict[Trial, float | None]
    """None for a trial that works. Infinite for an idle one in which nothing is due."""
    are_all_idle: bool

    @property
    def seconds_until_first_due(self) -> float:
        return min((seconds for seconds in self.seconds_until_due.values() if seconds is not None), default=math.inf)

    @property
    def can_skip_time(self) -> bool:
        return self.are_all_idle and self.seconds_until_first_due < math.inf


class TrialScheduler:
    """Skips time only while all trials are idle, and only until something is due. So waits end in their real order."""

    def __init__(self, cluster: TestCluster, now: float, timeout: float) -> None:
        """`now` is the time of the log. A test can have frozen the clocks of the module `time`."""
        self._clock = asyncio.get_running_loop().time
        self._log_clock_offset = now - self._clock()
        self._cluster, self._timeout = cluster, timeout
        self._trial_by_prefix: dict[str, Trial] = {}
        self._time_left: dict[Trial, float] = {}  # the seconds that each running trial may still work
        self._serve_task_by_agent: dict[str | None, asyncio.Task[None]] = {}
        self._skipped_seconds = 0.0
        self._nothing_due_since = math.inf

    @property
    def running(self) -> int:
        """The number of trials that have not ended."""
        return len(self._time_left)

    async def start(self, trials: Iterable[Trial]) -> None:
        """Adds trials."""
        for trial in trials:
            self._trial_by_prefix[trial.prefix] = trial
            self._time_left[trial] = self._timeout
            await trial.start()
            for name in trial.agents.keys() - self._serve_task_by_agent.keys():
                agent = functools.partial(self._work, name)
                self._serve_task_by_agent[name] = start_task(self._cluster.log.serve(agent, agent=name))

    async def endings(self) -> dict[Trial, Ending]:
        """Returns as soon as some trials have ended."""
        while not (ended := await self._round()):
            for serve_task in self._serve_task_by_agent.values():
                if serve_task.done():
                    serve_task.result()  # raises the error that has ended `serve`
        for trial in ended:
            del self._time_left[trial]
            await trial.stop()
        return ended

    async def close(self) -> None:
        """Stops the hosts."""
        for serve_task in self._serve_task_by_agent.values():
            serve_task.cancel()
        await asyncio.gather(*self._serve_task_by_agent.values(), return_exceptions=True)

    def _now(self) -> float:
        return self._clock() + self._log_clock_offset

    async def _work(self, name: str | None, run: Run) -> object:
        """Passes a run to its trial. The thread ids of each trial begin with its own prefix, such as `3fa9:`."""
        prefix = run.thread_id.partition(":")[0] + ":"
        return await self._trial_by_prefix[prefix].work(run, name)

    async def _round(self) -> dict[Trial, Ending]:
        """Checks all trials once, skips time if they are all idle, and returns those that have ended."""
        poll = await self._poll()
        if finished := self._finished_or_stuck(poll):
            self._nothing_due_since = math.inf
            return dict(zip(finished, await asyncio.gather(*map(_ending_of, finished)), strict=True))
        if poll.can_skip_time:
            await self._skip_time(poll)
        else:
            await asyncio.sleep(_POLL_INTERVAL)
        return self._charge_timeouts(poll)

    async def _poll(self) -> _Poll:
        began_at = self._clock()
        trials = [*self._time_left]
        seconds_until_due = await asyncio.gather(*(trial.check_idle(self._now) for trial in trials))
        # The checks take time, so a trial that was idle at its check can have begun to work again.
        are_all_idle = None not in seconds_until_due and all(trial.is_still_idle for trial in trials)
        return _Poll(began_at, dict(zip(trials, seconds_until_due, strict=True)), are_all_idle)

    def _finished_or_stuck(self, poll: _Poll) -> list[Trial]:
        """Returns the trials in which nothing will happen any more."""
        if poll.are_all_idle and poll.seconds_until_first_due == math.inf:
            self._nothing_due_since = min(self._nothing_due_since, poll.began_at)
        else:
            self._nothing_due_since = math.inf
        with_nothing_due = [trial for trial, seconds in poll.seconds_until_due.items() if seconds == math.inf]
        if poll.began_at > self._nothing_due_since + _STUCK_TIME:
            return with_nothing_due
        return [trial for trial in with_nothing_due if all(run["ended"] for run in trial.runs)]

    async def _skip_time(self, poll: _Poll) -> None:
        """Moves the cluster's clock to the next due time."""
        milliseconds = math.ceil(max(poll.seconds_until_first_due, 0) * 1000)
        seconds = min(milliseconds / 1000, LONGEST_SKIP)
        # `jump` moves the cluster's clock, and returns its new time.
        self._log_clock_offset = await jump(self._cluster.url, seconds) - self._clock()
        self._skipped_seconds += seconds
        # Move the clocks of the hosts at once, or the next round could skip again. Each run on each host has a probe.
        for trial in poll.seconds_until_due:
            for probe in trial.probes:
                probe.held_run.clock.skip_to(round(self._skipped_seconds * 1000))

    def _charge_timeouts(self, poll: _Poll) -> dict[Trial, Ending]:
        """Charges this round to each trial that has worked or skipped, and returns those that are out of time."""
        timed_out: dict[Trial, Ending] = {}
        for trial, seconds_until_due in poll.seconds_until_due.items():
            if poll.can_skip_time or seconds_until_due is None:
                self._time_left[trial] -= self._clock() - poll.began_at
            if self._time_left[trial] <= 0:
                timed_out[trial] = f"It still works after {self._timeout:g} s, {describe_open_steps(trial)}."
        return timed_out


async def _ending_of(trial: Trial) -> Ending:
    return why_stuck(trial) or await report_of(trial)
