"""The crash test: runs an agent once for each point at which a host can die, and compares the runs.

Each of these runs is a trial. Two trials without a crash come first. They give the crash points and the expected
report. They also show which step names and idempotency keys are "fixed", which means the same in each trial.
"""

import itertools
import warnings
from collections.abc import Awaitable, Callable, Collection, Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal, get_args

from .._durations import seconds_of
from .._run import Agent
from .._summary import Summarize
from .._typed import AnyAgent
from .._unset_input_fields import input_fields
from ._agent_under_test import Agents, AgentUnderTest
from ._crash_points import CrashPoint, CrashPointIds, describe_first_difference
from ._effects import Effect
from ._test_cluster import TestCluster, jump
from ._trial import Trial
from ._trial_diff import difference_of
from ._trial_results import Report
from ._trial_scheduler import Ending, TrialScheduler

_Status = Literal["completed", "waiting", "failed", "cancelled"]

_SCRIPT_ADVICE = (
    "The agent needs a scripted model, and must not decide by the clock, a random number or an order that changes."
)
_RULES_ADVICE = (
    "A new host skips finished steps, and runs the code outside steps again. Does a step write a variable that later "
    "code reads? Does code outside steps use the clock, a random number, or an order that changes? Does a "
    "step use transport_for(run) or bind_to_run(fn, run)? Give them the step."
)


class CrashTestFailed(AssertionError):
    """The agent does not survive a crash. The text names the point and the first difference."""


@dataclass(frozen=True)
class CrashTestResult:
    """The agent has survived all crashes."""

    points: int
    """The number of crashes."""


async def crash_test(
    create: Callable[[Effect], Agent | Awaitable[Agent]],
    *,
    status: _Status | None = None,
    agent: AnyAgent | None = None,
    input: Any = None,
    metadata: dict[str, Any] | None = None,
    answer: Callable[[dict[str, Any]], Any] | None = None,
    agents: Agents | Callable[[Effect], Agents] | None = None,
    summarize: Summarize | None = None,
    concurrency: int = 8,
    timeout: float | timedelta = 30.0,
) -> CrashTestResult:
    """Runs an agent undisturbed, and then again with a crash at each point. It raises CrashTestFailed if a run differs.

    `create` gets the function `effect`, and returns a new agent for each host. The agent needs a scripted model. Each
    run must have the same status, result, transcript and effects. After a crash inside a step with `repeat=False`, the
    run must only end, and that step's effects must not come twice. Sleeps are skipped.

    - `status` is what the run must reach without a crash. After interrupts, the last run counts. Without it, an agent
      that always fails in the same way passes the test.
    - `agent` and `input` are those of `Client.ask`. An agent that takes a typed input needs its TypedAgent.
    - `metadata` is that of the run, and of the runs that resume its interrupts.
    - `answer` gets each interrupt, and returns the payload of the decision.
    - `agents` has the agents of children by their names or TypedAgents. It can also be a function that gets `effect`
      and returns them.
    - `summarize` is that of `Client.serve`. To test summaries, give `input` enough messages.
    - `concurrency` is the most runs at a time. Use 1 if the agents share variables.
    - `timeout` is how long one run may work.

    The test also fails if the agent calls steps in a loop over a set of strings, whose order differs in each process.
    It does not notice a loop over a list that was made from such a set.
    """
    _check_options(create, answer, status, concurrency)
    fields = input_fields({} if input is None else input, agent, metadata)
    input = fields["input"]
    if not isinstance(input, dict):
        raise TypeError(f"input must be a dict, not {type(input).__name__}. For a typed input, pass the TypedAgent")
    tested = AgentUnderTest(create, agent, input, fields["metadata"], answer, agents or {}, summarize)
    seconds = seconds_of(timeout, "timeout")
    async with TestCluster() as cluster:
        now = await jump(cluster.url, 0)  # a jump by 0 seconds only reads the cluster's time
        scheduler = TrialScheduler(cluster, now, seconds)
        try:
            test = _CrashTest(scheduler, lambda dies_at: Trial(cluster.log, tested, dies_at))
            return CrashTestResult(await test.run(concurrency, status))
        finally:
            await scheduler.close()


def _check_options(create: object, answer: object, status: object, concurrency: object) -> None:
    if not callable(create) or not (answer is None or callable(answer)):
        raise TypeError("the first argument of crash_test and `answer` must be functions")
    if status is not None and status not in get_args(_Status):
        raise ValueError(f"status must be one of {', '.join(get_args(_Status))}, not {status!r}")
    if type(concurrency) is not int or concurrency < 1:
        raise ValueError(f"concurrency must be a whole number from 1, not {concurrency!r}")


class _CrashTest:
    """Runs the trials. `new_trial` gets a function that says at which point the trial's first host dies."""

    def __init__(self, scheduler: TrialScheduler, new_trial: Callable[[Callable[[CrashPoint], bool]], Trial]) -> None:
        self._scheduler, self._new_trial = scheduler, new_trial

    async def run(self, concurrency: int, status: _Status | None) -> int:
        """Returns the number of crashes that the agent has survived, or raises CrashTestFailed."""
        first_trial, wanted = await self._run_without_crash()
        _check_status(wanted, status)
        second_trial, second_report = await self._run_without_crash()
        if difference := difference_of(second_report, wanted, "in the first run"):
            fork = describe_first_difference(first_trial.points, second_trial.points)
            raise CrashTestFailed(f"Two runs without a crash differ.\n{difference.text}\n{fork}{_SCRIPT_ADVICE}")
        for warning in _unexpected_failures(wanted, status):
            warnings.warn(warning, stacklevel=3)
        # The names of the effects whose idempotency keys are fixed.
        fixed_keys = [name for name, keys in wanted.keys.items() if keys == second_report.keys[name]]
        trials = self._trial_for_each_point(first_trial.points, second_trial.points)
        return await self._run_with_crashes(trials, concurrency, wanted, fixed_keys)

    async def _run_without_crash(self) -> tuple[Trial, Report]:
        """Runs one trial, and raises CrashTestFailed for the mistakes that it already shows."""
        trial = self._new_trial(lambda _: False)
        await self._scheduler.start([trial])
        ending = (await self._scheduler.endings())[trial]
        if isinstance(ending, str):  # instead of a report, a text that says why the run does not end
            raise CrashTestFailed(f"The run does not end.\n{ending}")
        # A probe observes one run on one host.
        for probe in trial.probes:
            if step := probe.set_loops.step_in_loop:
                raise CrashTestFailed(
                    f"A loop over a set calls the step {step}.\n"
                    "The order of that set differs in each process, so a new host cannot follow the run. Use sorted()."
                )
        has_no_steps = len(trial.points) <= 1  # the end of the run is always a point
        if has_no_steps and trial.probes and trial.probes[0].error:
            raise CrashTestFailed("The agent raises an exception before its first step.") from trial.probes[0].error
        return trial, ending

    def _trial_for_each_point(self, points: list[CrashPoint], second_points: list[CrashPoint]) -> Iterator[Trial]:
        """Returns one trial for each crash point of the first trial. It creates each only when that is needed.

        A point's `part` names its step. Only a name that both trials without a crash have can identify a point.
        """
        fixed_parts = {point.part for point in points} & {point.part for point in second_points}
        point_ids = [*map(CrashPointIds(fixed_parts).next_id, points)]
        return (self._new_trial(CrashPointIds(fixed_parts).matcher_for(point_id)) for point_id in point_ids)

    async def _run_with_crashes(
        self, trials: Iterator[Trial], concurrency: int, wanted: Report, fixed_keys: Collection[str]
    ) -> int:
        """Keeps up to `concurrency` trials running. After a failure, it starts no more, and raises the earliest one."""
        failure_by_trial: dict[Trial, str | None] = {}  # in the order of the points
        while True:
            free_slots = 0 if any(failure_by_trial.values()) else concurrency - self._scheduler.running
            new_trials = list(itertools.islice(trials, free_slots))
            failure_by_trial |= dict.fromkeys(new_trials)
            await self._scheduler.start(new_trials)
            if not self._scheduler.running:
                break
            for trial, ending in (await self._scheduler.endings()).items():
                failure_by_trial[trial] = _failure_of(trial, ending, wanted, fixed_keys)
        for failure in failure_by_trial.values():
            if failure:
                raise CrashTestFailed(failure)
        return sum(trial.crash is not None for trial in failure_by_trial)


def _check_status(report: Report, status: _Status | None) -> None:
    # The agent's own run, or the run that has resumed its last interrupt.
    last = report.last
    if status not in (None, last.status):
        why = "It ends with an interrupt. Pass answer." if last.status == "waiting" else last.error
        outcome = f"{last.label or 'the run'} ends as {last.status}, not as {status}"
        raise CrashTestFailed(f"Without a crash, {outcome}.\n{why}".rstrip())


def _unexpected_failures(report: Report, status: _Status | None) -> Iterator[str]:
    """Yields a warning for each failed run, except for the one whose status the user has named."""
    for run in report.runs:
        is_expected = run is report.last and status is not None
        if run.status == "failed" and not is_expected:
            yield f"in this crash test, {run.label or 'the run'} fails even without a crash: {run.error}"


def _failure_of(trial: Trial, ending: Ending, wanted: Report, fixed_keys: Collection[str]) -> str | None:
    """Returns the failure message for a trial, or None if the trial matches the expected report."""
    after_crash = f" after a crash {trial.crash}" if trial.crash else ""
    if isinstance(ending, str):
        return f"The run does not end{after_crash}.\n{ending}"
    difference = difference_of(ending, wanted, "without a crash" if after_crash else "in the first run", fixed_keys)
    if not difference:
        return None
    if not after_crash:
        return f"Two runs without a crash differ.\n{difference.text}\n{_SCRIPT_ADVICE}"
    return f"The run differs{after_crash}.\n{difference.text}\n{difference.advice or _RULES_ADVICE}"
