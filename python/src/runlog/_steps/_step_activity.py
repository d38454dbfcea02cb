"""Tracks whether anything in a run still works, or whether all its steps only wait.

A host may release a run that only waits. But it cannot see the agent's code between steps. So this module also records
when the agent got its last result, because the agent may still be reacting to it.

A "part" is a unit of a framework that runs like a step, such as a graph node. The run's `DrainGate`, which exists for
graceful shutdowns, knows what is running: its `steps` has both the attempts of steps and the parts.
"""

import math
import time
from collections.abc import Callable

from .._lease._drain_gate import DrainGate
from .._step import Attempt
from ._wait import Wait


class StepActivity:
    """The open steps of one run, by name. It calls `notify` after each change. Times are from `time.monotonic`."""

    def __init__(self, gate: DrainGate, notify: Callable[[], None]) -> None:
        self._gate, self._notify = gate, notify
        self._open: set[str] = set()  # all steps between their call and their result
        self._working: set[str] = set()  # those of them that do not wait
        self.last_result_at = -math.inf
        """When the agent got its last result. It is -inf if the agent has called another step since then."""
        self.last_step_end_at = time.monotonic()
        """When a step has last ended, at any depth."""
        gate.on_change = self._on_gate_change

    def begin_step(self, name: str, *, is_top_level: bool) -> None:
        """Records the call of a step."""
        self._open.add(name)
        self._working.add(name)
        if is_top_level:
            self.last_result_at = -math.inf
        self._notify()

    def end_step(self, name: str, *, is_top_level: bool) -> None:
        """Records that a step has returned or raised."""
        self._open.discard(name)
        self._working.discard(name)
        self.last_step_end_at = time.monotonic()
        if is_top_level:
            self.last_result_at = self.last_step_end_at
        self._notify()

    def begin_wait(self, name: str) -> None:
        """Records that a step only waits from now on."""
        self._working.discard(name)
        self._notify()

    def end_wait(self, name: str) -> None:
        """Records that a step works again, if it is still open."""
        if name in self._open:
            self._working.add(name)
        self._notify()

    def is_open(self, name: str) -> bool:
        """Returns whether a step has been called, and has not returned or raised."""
        return name in self._open

    def is_working(self, name: str) -> bool:
        """Returns whether a step is open and does not wait."""
        return name in self._working

    def has_steps_inside(self, name: str) -> bool:
        """Returns whether a step inside another one is open."""
        return any(step.startswith(f"{name}/") for step in self._open)

    def only_waits(self, waits: list[Wait]) -> bool:
        """Returns whether each step and each part waits, or has one of `waits` inside it."""
        waiting_attempts = {attempt for wait in waits for attempt in wait.surroundings.attempts}
        waiting_parts = {part for wait in waits for part in wait.surroundings.parts}
        running_attempts_and_parts = self._gate.steps
        if not waits or not running_attempts_and_parts <= waiting_attempts | waiting_parts:
            return False
        # A host that shuts down holds new steps back. They count as working, but will never begin here.
        return self._gate.holds_back or self._working <= {attempt.name for attempt in waiting_attempts}

    def _on_gate_change(self, attempt_or_part: object) -> None:
        """Treats the begin and the end of a part like those of a step of the agent."""
        if not isinstance(attempt_or_part, Attempt):
            has_begun = attempt_or_part in self._gate.steps
            self.last_result_at = -math.inf if has_begun else time.monotonic()
        self._notify()
