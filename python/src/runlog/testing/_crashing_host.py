"""A simulated host for the crash test, which dies at a chosen point.

All hosts of a test live in one process, so a host cannot really be killed. Instead, each of its runs reports the points
at which a process could die. At the chosen point, the host releases its runs, and another host continues them.
"""

import asyncio
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from .._lease._held_run import HeldRun
from ._crash_points import CrashPoint


class InterruptedStep(NamedTuple):
    """A step with `repeat=False` that was open when its host died. Nobody knows whether it has had its effect."""

    run_id: str
    name: str


@dataclass
class HostedRun:
    """A run that a host works on."""

    held_run: HeldRun
    open_unrepeatable_steps: set[str] = field(default_factory=set)
    """The names of the steps with `repeat=False` that have no outcome yet."""


class CrashingHost:
    """Stands for one process. After its death its code may still run, but nothing that it does counts."""

    def __init__(self, dies_at: Callable[[CrashPoint], bool]) -> None:
        self.is_dead = False
        self.interrupted_steps: set[InterruptedStep] = set()
        self._runs: list[HostedRun] = []
        self._dies_at = dies_at
        self._lock = threading.Lock()
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()

    def add_run(self, held_run: HeldRun) -> HostedRun:
        """Registers a run, which the host releases when it dies."""
        run = HostedRun(held_run)
        self._runs.append(run)
        return run

    def reach(self, point: CrashPoint) -> None:
        """Dies if this is the chosen point. Any thread may call this."""
        with self._lock:
            if self.is_dead or not self._dies_at(point):
                return
            self.is_dead = True
        self.interrupted_steps = self._open_unrepeatable_steps()
        if threading.get_ident() == self._loop_thread:
            self.release_runs()
        else:
            self._loop.call_soon_threadsafe(self.release_runs)

    def release_runs(self) -> None:
        """Stops the work on all runs, so that the cluster gives them to another host. Call this in the event loop."""
        for run in self._runs:
            run.held_run.release("the crash test has ended this host")

    def _open_unrepeatable_steps(self) -> set[InterruptedStep]:
        steps = set()
        for run in self._runs:
            for name in run.open_unrepeatable_steps.copy():  # another thread can change the set
                steps.add(InterruptedStep(run.held_run.run_id, name))
        return steps
