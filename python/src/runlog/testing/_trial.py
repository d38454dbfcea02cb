"""A trial of a crash test: one run of the agent with at most one crash, with its children and the runs that resume it.

An agent calls the step "charge", and sleeps for eight hours. In one trial, the first host dies at the *point* before
"charge". A second host takes over, charges, and begins the sleep. Now the trial is *idle*. The scheduler polls for that
with `check_idle`, and when all trials are idle, it moves the clock of their shared cluster forward.

The agent reports its side effects, such as the charge, with a function `effect` that each host gives it.
"""

import asyncio
import copy
import math
import uuid
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, cast

from .._api_types import JsonObject
from .._client import Client
from .._run import Agent, Run
from .._runtime._thread_origins import context_of_caller
from ._agent_under_test import AgentUnderTest
from ._crash_points import CrashPoint
from ._crashing_host import CrashingHost
from ._effects import Effects
from ._run_probe import RunProbe
from ._trial_run_creation import TrialRunCreator

# The effects of the current trial, and the host of the calling code. `effect` reads them here, because an agent can
# keep an `effect` function that was made for another host.
_current: ContextVar["tuple[Effects, CrashingHost]"] = ContextVar("runlog_trial")


class Trial:
    """One trial. It has one simulated host, and a second one if the first dies."""

    def __init__(self, log: Client, tested: AgentUnderTest, dies_at: Callable[[CrashPoint], bool]) -> None:
        self.log, self.tested = log, tested
        self.prefix = f"{uuid.uuid4().hex[:12]}:"
        """The start of the ids of this trial's runs and threads."""
        self.thread_id = f"{self.prefix}thread"
        self.hosts: list[CrashingHost] = []
        self.agents: dict[str | None, Agent] = {}
        """The agents of the newest host, by name. None is the key of an agent without a name."""
        self.probes: list[RunProbe] = []
        """One for each run on each host, the oldest first. A probe reports the run's points to its host."""
        self.effects = Effects()
        self.points: list[CrashPoint] = []
        """The points that the first host has reached."""
        self.inputs: dict[str, JsonObject] = {}
        """The input of each run, by run id. The report describes a child by its input."""
        self.runs: list[JsonObject] = []
        """The runs at the last check, the oldest first."""
        self._dies_at = dies_at
        self._run_creator = TrialRunCreator(log, tested, self.prefix, self.thread_id, on_create=self._count_activity)
        # Counts all activity: runs that are created or begun, and points that are reached. If the count has grown since
        # `check_idle` began, the result of that check is outdated.
        self._activity_count = 0
        self._activity_at_check = -1
        self._starting = asyncio.Lock()  # so that only one run starts the second host
        self._second_host_error: Exception | None = None

    @property
    def crash(self) -> CrashPoint | None:
        """Where the first host has died."""
        return self.points[-1] if self.hosts[0].is_dead else None

    @property
    def is_still_idle(self) -> bool:
        """Whether the last result of `check_idle` is still true."""
        return self._activity_count == self._activity_at_check and self._host_is_idle()

    async def start(self) -> None:
        """Creates the first host and the run."""
        await self._start_host()
        await self._run_creator.create_first_run()

    async def work(self, run: Run, name: str | None) -> Any:
        """Executes a run with the agent `name` of the living host. If the first host has died, it starts the second."""
        self._count_activity()
        async with self._starting:
            if self.hosts[-1].is_dead:
                try:
                    await self._start_host()
                except Exception as error:
                    self._second_host_error = error
                    raise
        host, execution = self.hosts[-1], run._execution
        child_agent = None if run.thread_id == self.thread_id else name
        probe = RunProbe(host, execution, child_agent)
        self.probes.append(probe)
        self.inputs.setdefault(run.run_id, copy.deepcopy(run._input))
        _current.set((self.effects, host))
        # An adapter's result object is not JSON. With `result_is_stored`, the adapter registers a substitute for it,
        # such as the final output, which the trials can compare.
        is_stored = execution.result_is_stored
        execution.result_is_stored = True
        result = await self.agents[name](run)
        probe.result = execution.result_for_caller(result)
        execution.result_is_stored = is_stored
        return result

    async def check_idle(self, time_of_log: Callable[[], float]) -> float | None:
        """Resumes open interrupts, and checks whether the trial is idle: none of its runs works or can begin.

        It returns None if the trial is not idle. Otherwise it returns the seconds until the next wait ends or a run
        times out. That is infinity if nothing is due. `time_of_log` gives the cluster's time, in seconds.
        """
        if self._second_host_error:
            raise self._second_host_error
        if not self._host_is_idle():
            return None
        activity_count = self._activity_count
        schedulers_by_run_id = {
            probe.held_run.run_id: probe.execution.wait_scheduler for probe in self.probes_of_held_runs()
        }
        await self._list_runs()
        open_runs = self.open_runs()
        if any(self._has_work(run, is_held=run["runId"] in schedulers_by_run_id) for run in open_runs):
            return None
        if await self._run_creator.resume_interrupts(self.runs):
            return None
        # Ask the cluster once for messages and ended children, because the long poll may not have reported them yet.
        await asyncio.gather(
            *(scheduler.refresh() for scheduler in schedulers_by_run_id.values()), return_exceptions=True
        )
        self._activity_at_check = activity_count
        timeouts = _seconds_until_timeouts(open_runs, time_of_log)
        if not self.is_still_idle:
            return None
        return min([math.inf, *timeouts, *(scheduler.seconds_left for scheduler in schedulers_by_run_id.values())])

    async def stop(self) -> None:
        """Cancels the runs that are left. Otherwise each later move of the shared clock would wait for them."""
        await asyncio.gather(*(self.log.cancel(run["runId"]) for run in self.open_runs()))

    def open_runs(self) -> list[JsonObject]:
        """Returns the runs that had not ended at the last check."""
        return [run for run in self.runs if not run["ended"]]

    def probes_of_held_runs(self) -> list[RunProbe]:
        """Returns the probes of the runs that a host currently holds."""
        return [probe for probe in self.probes if not probe.held_run.dropped.is_set()]

    async def _list_runs(self) -> None:
        self.runs = [cast(JsonObject, run) async for run in self.log.runs(prefix=self.prefix)][::-1]
        assert self.runs, "the list lacks the run of the trial"

    def _host_is_idle(self) -> bool:
        # In each run, all steps only wait, and no append is pending.
        return all(
            probe.execution.wait_scheduler.is_idle and probe.execution.writer.is_idle and not probe.held_run.has_stopped
            for probe in self.probes_of_held_runs()
        )

    def _has_work(self, run: JsonObject, *, is_held: bool) -> bool:
        """Returns whether a held run is being cancelled, or whether a run that no host holds is about to get one."""
        if is_held:
            return bool(run.get("cancelRequested"))
        return run.get("agent") in self.agents and wait_of(run) not in ("thread", "caller", "limit")

    def _count_activity(self) -> None:
        self._activity_count += 1

    def _record_point(self, point: CrashPoint) -> bool:
        """Records a point of the first host, and returns whether that host dies there. The second host never dies."""
        self._count_activity()
        if len(self.hosts) > 1:
            return False
        self.points.append(point)
        return self._dies_at(point)

    async def _start_host(self) -> None:
        host = CrashingHost(self._record_point)
        self.hosts.append(host)

        def effect(name: str, key: object = None) -> None:
            effects, caller = context_of_caller().get(_current, (self.effects, host))
            effects.add(caller, name, key)

        self.agents = await self.tested.create_agents(effect)


def _seconds_until_timeouts(runs: list[JsonObject], time_of_log: Callable[[], float]) -> list[float]:
    return [run["timeoutAt"] / 1000 - time_of_log() for run in runs if "timeoutAt" in run]


def wait_of(run: JsonObject) -> str | None:
    """Returns what a run waits for, as a list of runs names it.

    "thread" means the older runs of its thread, "caller" the end of the run that has deferred it, and "limit" a slot in
    its concurrency limit.
    """
    return (run.get("wait") or {}).get("for")
