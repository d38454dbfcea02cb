"""A trial of a crash test: one run of the agent with at most one crash.

It includes the run's children, and the runs that resume its interrupts. All trials share one cluster, so the ids of a
trial's runs and threads begin with its `prefix`. `_trial_scheduler.py` gives the trial its runs (`work`), and polls
it (`check_idle`) to learn when it may skip time, and when the trial is over.
"""

import asyncio
import copy
import math
import uuid
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, cast

from .._api_types import JsonObject
from .._client import Client
from .._errors import describe
from .._run import Agent, Run, with_typed_input
from .._runtime._threads import context_of_caller
from .._runtime._user_functions import await_if_needed
from .._summary import Summarize, summarizing
from .._typed import AnyAgent, name_of_agent
from ._crashing_host import Host, Point, RunProbe
from ._effects import Effect, Effects

Agents = Mapping[Any, Agent]  # by AnyAgent. With that type, mypy would reject a dict[str, Agent]

_USAGE = "the first argument of crash_test must be a function that takes `effect` and returns the agent"
# The trial and the host of the calling code. `effect` reads this, because an agent can keep the `effect` of another
# host.
_current: ContextVar["tuple[Effects, Host]"] = ContextVar("runlog_trial")


@dataclass(frozen=True)
class Subject:
    """What a crash test tests: the arguments of `crash_test`."""

    create: Callable[[Effect], Any]
    agent: AnyAgent | None
    input: JsonObject
    metadata: JsonObject | None
    answer: Callable[[JsonObject], Any] | None
    agents: Agents | Callable[[Effect], Agents]
    summarize: Summarize | None


class Trial:
    """One trial. It has one simulated host, and a second one if the first dies."""

    def __init__(self, log: Client, subject: Subject, dies_at: Callable[[Point], bool]) -> None:
        self.log, self.prefix = log, f"{uuid.uuid4().hex[:12]}:"
        self.thread_id = f"{self.prefix}thread"
        self.hosts: list[Host] = []
        self.agents: dict[str | None, Agent] = {}
        """The agents of the newest host."""
        self.effects = Effects()
        self.points: list[Point] = []
        """The points that the first host has reached."""
        self.inputs: dict[str, JsonObject] = {}
        self.runs: list[JsonObject] = []
        """The runs at the last check, the oldest first."""
        self._subject, self._dies_at = subject, dies_at
        self._resumed: set[str] = set()  # the ids of the runs whose interrupts were resumed
        # Counts all activity. If it has grown since `check_idle` began, the result of that check is outdated.
        self._changes = 0
        self._changes_at_check = -1
        self._starting = asyncio.Lock()  # so that only one run starts the second host
        self._start_error: Exception | None = None  # why the second host could not start

    @property
    def crash(self) -> Point | None:
        """Where the first host has died."""
        return self.points[-1] if self.hosts[0].is_dead else None

    @property
    def probes(self) -> list[RunProbe]:
        """The probes of all hosts, the oldest first."""
        return [run for host in self.hosts for run in host.runs]

    @property
    def is_still_idle(self) -> bool:
        """Whether the last result of `check_idle` is still true."""
        return self._changes == self._changes_at_check and self._host_is_idle()

    async def start(self) -> None:
        """Creates the first host and the run."""
        await self._start_host()
        await self._create_run(self._subject.input, self.thread_id, name_of_agent(self._subject.agent))

    async def work(self, run: Run, name: str | None) -> Any:
        """Calls the agent of the living host."""
        self._changes += 1
        async with self._starting:
            if self.hosts[-1].is_dead:
                try:
                    await self._start_host()
                except Exception as error:
                    self._start_error = error
                    raise
        host, execution = self.hosts[-1], run._execution
        probe = RunProbe(host, execution, None if run.thread_id == self.thread_id else name)
        self.inputs.setdefault(run.run_id, copy.deepcopy(run._input))
        _current.set((self.effects, host))
        # An adapter's result object is not JSON. With `result_is_stored`, the adapter registers a substitute for it,
        # such as the final output. `for_caller` returns that substitute, which the trials can compare.
        is_stored = execution.result_is_stored
        execution.result_is_stored = True
        result = await self.agents[name](run)
        probe.result = execution.result_for_caller(result)
        execution.result_is_stored = is_stored
        return result

    async def check_idle(self, time_of_log: Callable[[], float]) -> float | None:
        """Resumes open interrupts. If the trial is idle, it returns the seconds until something is due, or else None.

        A trial is idle if none of its runs works or can begin.
        """
        if self._start_error:
            raise self._start_error
        if not self._host_is_idle():
            return None
        changes = self._changes
        held = {probe.held_run.run_id: probe.execution.waits for probe in self._held()}
        self.runs = [cast(JsonObject, run) async for run in self.log.runs(prefix=self.prefix)][::-1]
        assert self.runs, "the list lacks the run of the trial"
        open = [run for run in self.runs if not run["ended"]]
        for run in open:
            has_work = run.get("cancelRequested") if run["runId"] in held else self._gets_host(run)
            if has_work:
                return None
        if await self._resume_interrupts():
            return None
        # Ask the cluster once for messages and ended children, because the long poll may not have reported them yet.
        await asyncio.gather(*(waits.refresh() for waits in held.values()), return_exceptions=True)
        self._changes_at_check = changes
        timeouts = [run["timeoutAt"] / 1000 - time_of_log() for run in open if "timeoutAt" in run]
        if not self.is_still_idle:
            return None
        return min([math.inf, *timeouts, *(waits.seconds_left for waits in held.values())])

    def obstacle(self) -> str | None:
        """Says why an idle trial is stuck, or returns None if it is over. It is over when its main thread has ended."""
        open = [run for run in self.runs if not run["ended"]]
        if all(run["threadId"] != self.thread_id for run in open):
            return None
        for run in open:
            if run.get("agent") not in self.agents and _wait_of(run) != "caller":
                which = f'of the agent "{run["agent"]}"' if run.get("agent") else "whose agent is None"
                return f"It waits for a child {which}. Add that to agents."
        if any(run.get("pendingInterrupts") for run in self.runs):
            return "It waits for a decision on an interrupt." + ("" if self._subject.answer else " Pass answer.")
        return f"It waits {self.describe_open_steps()}."

    def describe_open_steps(self) -> str:
        """Names the steps that have no outcome."""
        steps = [name + line for probe in self._held() for name, line in probe.open.items()]
        return f"in the step {', '.join(steps)}" if steps else "outside steps"

    async def stop(self) -> None:
        """Ends the runs that are left, because each skip would wait for them."""
        await asyncio.gather(*(self.log.cancel(run["runId"]) for run in self.runs if not run["ended"]))

    def _held(self) -> list[RunProbe]:
        """Returns the probes of the runs that a host currently holds."""
        return [probe for probe in self.probes if not probe.held_run.dropped.is_set()]

    def _host_is_idle(self) -> bool:
        # In each run, all steps only wait, and no append is pending.
        return all(
            probe.execution.waits.is_idle and probe.execution.writer.is_idle and not probe.held_run.has_stopped
            for probe in self._held()
        )

    def _gets_host(self, run: JsonObject) -> bool:
        """Returns whether the cluster will give a run to a host: its agent is served, and nothing blocks it."""
        return run.get("agent") in self.agents and _wait_of(run) not in ("thread", "caller", "limit")

    def _reached(self, point: Point) -> bool:
        """Records a point of the first host, and returns whether that host dies there. The second host never dies."""
        self._changes += 1
        if len(self.hosts) > 1:
            return False
        self.points.append(point)
        return self._dies_at(point)

    async def _start_host(self) -> None:
        host = Host(self._reached)
        self.hosts.append(host)

        def effect(name: str, key: object = None) -> None:
            effects, caller = context_of_caller().get(_current, (self.effects, host))
            effects.add(caller, name, key)

        try:
            agent = await await_if_needed(self._subject.create(effect))
        except Exception as error:
            raise TypeError(f"{_USAGE}, but it has raised {describe(error)}") from error
        if not callable(agent):
            raise TypeError(_USAGE)
        children = self._subject.agents
        if callable(children):
            children = children(effect)
        if not isinstance(children, Mapping):
            raise TypeError(f"agents must be a dict from names to agents, not {type(children).__name__}")
        for name, child in children.items():
            if not callable(child):
                raise TypeError(f"agents[{name!r}] must be an agent, not {type(child).__name__}")
        every = [*children.items(), (self._subject.agent, summarizing(agent, self._subject.summarize))]
        self.agents = {name_of_agent(name): with_typed_input(fn, name) for name, fn in every}

    async def _create_run(self, input: JsonObject, thread_id: str, agent: str | None) -> None:
        self._changes += 1
        ids = {"runId": f"{self.prefix}run-{len(self._resumed)}", "threadId": thread_id}  # a list selects by run id
        input = {name: value for name, value in input.items() if name not in ids}
        metadata = self._subject.metadata if thread_id == self.thread_id else None
        fields = {"input": input, "agent": agent, "metadata": metadata, "takeoverMs": 600_000}
        await self.log._session.run_creator.ask(ids | fields, None)

    async def _resume_interrupts(self) -> bool:
        """Creates the runs that resume new interrupts, and returns whether there were any."""
        answer = self._subject.answer
        interrupted = [run for run in self.runs if run.get("pendingInterrupts") and run["runId"] not in self._resumed]
        if not answer or not interrupted:
            return False
        for run in interrupted:
            self._resumed.add(run["runId"])
            resume = []
            async for listed in self.log.interrupts(thread_id=run["threadId"]):
                if listed["runId"] == run["runId"]:
                    payload = await await_if_needed(answer(listed | listed["interrupt"]))
                    resume.append({"interruptId": listed["interruptId"], "status": "resolved", "payload": payload})
            if resume:
                await self._create_run({"resume": resume}, run["threadId"], run.get("agent"))
        return True


def _wait_of(run: JsonObject) -> str | None:
    """Returns what a run waits for, as a list of runs names it."""
    return (run.get("wait") or {}).get("for")
