"""Observes one run for the crash test, and reports each point at which its host could die.

The code that executes steps calls the hooks of `CrashProbe`, which normally do nothing. `RunProbe` implements them.
A "line" is a location in the user's code, as ` (FILE:LINE)`.

A "moment" says how far a step has come: "before" or "after" its function, after its first "text", while it "waits", or
when its outcome is "stored". The moment "end" is just before the end of the run.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from .._errors import StepFailed
from .._lease._crash_points import CrashProbe, Moment
from .._runtime._thread_origins import context_of_caller
from .._step import current_attempt
from .._steps._execution import Execution
from ._call_site import line_of_caller
from ._crash_points import CrashPoint
from ._crashing_host import CrashingHost
from ._set_loop_detection import SetLoopDetector


class RunProbe(CrashProbe):
    """Follows one run on one host. Its attributes collect what the test's report needs."""

    is_crash_test = True

    def __init__(self, host: CrashingHost, execution: Execution, child_agent: str | None) -> None:
        self.execution = execution
        self.held_run = execution.held_run
        self.line_by_open_step: dict[str, str] = {}
        self.idempotency_keys: list[str] = []
        self.has_parallel_steps = False
        self.set_loops = SetLoopDetector()
        self.result: Any = None
        self.error: BaseException | None = None
        self._host = host
        self._child_agent = child_agent
        self._begun_message_ids: set[str] = set()
        self._running_graph_nodes: list[str] = []
        self._hosted_run = host.add_run(self.held_run)  # the host's entry for the run, to release it at a crash
        self.held_run.probe = self
        # If a new host does not call a recorded step, the run fails after a grace period. A test should fail sooner.
        execution.fatal.has_short_grace = True

    @contextmanager
    def step(self, name: str, *, repeat: bool, ordered: bool) -> Iterator[None]:
        """Encloses a step from its call to its outcome. The host can die once that outcome is stored."""
        # Another open step runs in parallel with this one, unless this one is nested inside it.
        self.has_parallel_steps |= any(not name.startswith(f"{open_step}/") for open_step in self.line_by_open_step)
        line = line_of_caller()
        self.line_by_open_step[name] = line
        if not repeat:
            self._hosted_run.open_unrepeatable_steps.add(name)
        # A loop over a set has another order on a new host. That is a mistake if this step must be replayed in order.
        if ordered:
            self.set_loops.check_current_task(self.held_run.loop, name + line)
        try:
            try:
                yield
            finally:
                self.line_by_open_step.pop(name, None)
                self._hosted_run.open_unrepeatable_steps.discard(name)
        except StepFailed:
            self._reach_or_die("stored", name, line)
            raise
        self._reach_or_die("stored", name, line)

    @contextmanager
    def attempt(self, name: str, key: str) -> Iterator[None]:
        """Encloses one call of a step's function. The host can die before and after it."""
        self.idempotency_keys.append(key)
        self._reach_or_die("before", name)
        try:
            yield
        except Exception:
            self._reach_or_die("after", name)
            raise
        self._reach_or_die("after", name)

    def node(self, moment: Moment, namespace: str) -> None:
        """Reports the progress of a node of a LangGraph graph."""
        if moment == "before":
            self.has_parallel_steps |= any(not namespace.startswith(running) for running in self._running_graph_nodes)
            self._running_graph_nodes.append(namespace)
        elif namespace in self._running_graph_nodes:
            self._running_graph_nodes.remove(namespace)
        self._report(moment, _graph_node_name(namespace))

    def wrote(self, message_id: str) -> None:
        """Reports a point after the first piece of each message's text."""
        if message_id in self._begun_message_ids:
            return
        self._begun_message_ids.add(message_id)
        if attempt := context_of_caller().get(current_attempt):
            self.reach("text", attempt.name)
        elif newest_nodes := self._running_graph_nodes[-1:]:  # a slice, because another thread can empty the list
            self._report("text", _graph_node_name(newest_nodes[0]))

    def reach(self, moment: Moment, name: str = "") -> None:
        self._report(moment, f"step {name}", self.line_by_open_step.get(name, ""))

    def ended(self, error: BaseException | None) -> None:
        self.error = error

    def _reach_or_die(self, moment: Moment, name: str, line: str = "") -> None:
        """Reports a point, and raises CancelledError if the host is dead afterwards."""
        self._report(moment, f"step {name}", line or self.line_by_open_step.get(name, ""))
        if self._host.is_dead:
            # After a death in another thread, the runs may not be released yet. Release them first, so that the cancel
            # is not stored as a cancel by the agent.
            self._host.release_runs()
            raise asyncio.CancelledError

    def _report(self, moment: Moment, part: str, line: str = "") -> None:
        if not self.held_run.has_stopped:
            self._host.reach(CrashPoint(moment, part, self._child_agent, line))


def _graph_node_name(namespace: str) -> str:
    """Removes the task ids from a LangGraph namespace: "outer:ID|inner:ID" becomes "node outer/inner"."""
    return "node " + "/".join(part.partition(":")[0] for part in namespace.split("|"))
