"""A simulated host for the crash test, which dies at a chosen point.

The code that executes steps calls a `CrashProbe` wherever a real process could die. `RunProbe` implements these hooks,
and reports each point to its `Host`. At the chosen point, the host releases its runs, and another host continues them.
A "node" in this file is a node of a LangGraph graph. A "line" is the user's source location: ` (FILE:LINE)`.

The probe also finds one mistake that no simulated crash can show: steps in a loop over a set of strings. Another
process iterates over that set in another order, but all hosts of a test share one process. See `_check_for_sets`.
"""

import asyncio
import operator
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from .._errors import StepFailed
from .._lease._crash_points import CrashProbe, Moment
from .._runtime._threads import context_of_caller
from .._step import current_attempt
from .._steps._execution import Execution
from ._call_site import line_of_caller, loops_over_sets

_MOMENT_TEXTS = {
    "before": "before the function of the {}",
    "text": "inside the text of the {}",
    "after": "after the function of the {}, before its result is stored",
    "stored": "after the result of the {} is stored",
    "waits": "while the {} waits",
    "end": "before the end of the run is stored",
}


class Point(NamedTuple):
    """Where a host can die."""

    moment: Moment
    part: str
    """`step NAME` or `node NAME`."""
    child: str | None
    """The name of the agent, if the point is in a child run."""
    line: str

    def __str__(self) -> str:
        return (
            _MOMENT_TEXTS[self.moment].format(self.part)
            + (f" in the child {self.child}" if self.child else "")
            + self.line
        )


class Host:
    """Stands for one process. After its death its code may still run, but nothing that it does counts."""

    def __init__(self, dies_at: Callable[[Point], bool]) -> None:
        self.runs: list[RunProbe] = []
        self.is_dead = False
        self.interrupted: set[tuple[str, str]] = set()
        """The run and the name of each step with `repeat=False` that was open at the death."""
        self._dies_at, self._lock = dies_at, threading.Lock()
        self._loop, self._thread = asyncio.get_running_loop(), threading.get_ident()

    def reach(self, point: Point) -> None:
        """Dies if this is the chosen point. Any thread may call this."""
        with self._lock:
            if self.is_dead or not self._dies_at(point):
                return
            self.is_dead = True
        self.interrupted = {(run.held_run.run_id, name) for run in self.runs for name in run.unrepeatable.copy()}
        if threading.get_ident() == self._thread:
            self.stop_runs()
        else:
            self._loop.call_soon_threadsafe(self.stop_runs)

    def stop_runs(self) -> None:
        """Call this in the event loop."""
        for run in self.runs:
            run.held_run.release("the crash test has ended this host")


class RunProbe(CrashProbe):
    """Follows one run on one host."""

    is_test = True

    def __init__(self, host: Host, execution: Execution, child: str | None) -> None:
        self.execution, self.held_run = execution, execution.held_run
        self.open: dict[str, str] = {}
        """The line of each step that has no outcome."""
        self.unrepeatable: set[str] = set()
        """The open steps with `repeat=False`."""
        self.keys: list[str] = []
        """The idempotency key of each attempt."""
        self.has_parallel_steps = False
        self.step_in_set = ""
        """A step that a loop over a set has called, with its line."""
        self.result: Any = None
        self.error: BaseException | None = None
        self._host, self._child = host, child
        self._texts: set[str] = set()  # the ids of the messages that have got some text
        self._nodes: list[str] = []  # the namespaces of the running nodes
        self._loops: dict[object, int] = {}  # for each iterator over a set: the items that were left at its first step
        self.held_run.probe = self
        # If a new host does not call a recorded step, the run fails after a grace period. `has_short_grace` shortens
        # that period from 10 seconds to 2, so that the test fails sooner.
        execution.fatal.has_short_grace = True
        host.runs.append(self)

    @contextmanager
    def step(self, name: str, *, repeat: bool, ordered: bool) -> Iterator[None]:
        # Another open step runs in parallel with this one, unless this one is nested inside it.
        self.has_parallel_steps |= any(not name.startswith(f"{other}/") for other in self.open)
        line = self.open[name] = line_of_caller()
        if not repeat:
            self.unrepeatable.add(name)
        # `ordered` says that a new host must call this step in the recorded order. Only then does the order of a set
        # matter. The check runs later, because it can inspect the task's loops only while the task is suspended.
        if ordered and (task := asyncio.current_task()):
            self.held_run.loop.call_soon(self._check_for_sets, task, name + line)
        try:
            try:
                yield
            finally:
                self.open.pop(name, None)
                self.unrepeatable.discard(name)
        except StepFailed:
            self._reach_or_die("stored", name, line)
            raise
        self._reach_or_die("stored", name, line)

    @contextmanager
    def attempt(self, name: str, key: str) -> Iterator[None]:
        self.keys.append(key)
        self._reach_or_die("before", name)
        try:
            yield
        except Exception:
            self._reach_or_die("after", name)
            raise
        self._reach_or_die("after", name)

    def node(self, moment: Moment, namespace: str) -> None:
        if moment == "before":
            self.has_parallel_steps |= any(not namespace.startswith(other) for other in self._nodes)
            self._nodes.append(namespace)
        elif namespace in self._nodes:
            self._nodes.remove(namespace)
        self._report(moment, _node_name(namespace))

    def wrote(self, message_id: str) -> None:
        if message_id not in self._texts:
            self._texts.add(message_id)
            if attempt := context_of_caller().get(current_attempt):
                self.reach("text", attempt.name)
            elif nodes := self._nodes[-1:]:
                self._report("text", _node_name(nodes[0]))

    def reach(self, moment: Moment, name: str = "") -> None:
        self._report(moment, f"step {name}", self.open.get(name, ""))

    def ended(self, error: BaseException | None) -> None:
        self.error = error

    def _reach_or_die(self, moment: Moment, name: str, line: str = "") -> None:
        """Reports a point, and raises CancelledError if the host is dead afterwards."""
        self._report(moment, f"step {name}", line or self.open.get(name, ""))
        if self._host.is_dead:
            # After a death in another thread, the runs may not be stopped yet. Stop them first, so that the cancel is
            # not stored as a cancel by the agent.
            self._host.stop_runs()
            raise asyncio.CancelledError

    def _report(self, moment: Moment, part: str, line: str = "") -> None:
        if not self.held_run.has_stopped:
            self._host.reach(Point(moment, part, self._child, line))

    def _check_for_sets(self, task: asyncio.Task[Any], step: str) -> None:
        """Sets `step_in_set` if the task calls its steps from a loop over a set whose order depends on the process.

        `loops_over_sets` yields the iterators of such loops. An iterator counts only if it advances between two steps.
        For example, `for name in {"a", "b"}` has 1 item left at its first step, and 0 at its second.
        """
        for loop in loops_over_sets(task):
            items_left = operator.length_hint(loop)
            if self._loops.setdefault(loop, items_left) != items_left:  # the loop has advanced between two steps
                self.step_in_set = self.step_in_set or step


def _node_name(namespace: str) -> str:
    """Removes the task ids from a LangGraph namespace: "outer:ID|inner:ID" becomes "node outer/inner"."""
    return "node " + "/".join(part.partition(":")[0] for part in namespace.split("|"))
