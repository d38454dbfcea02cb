"""Holds an agent's first reply back until all input guardrails have passed.

The SDK runs the input guardrails in parallel with the first model call. A guardrail can still reject the input, so
readers must not see the reply yet, and its tools must not run.
"""

import asyncio
from typing import Any


class InputGuardrailGate:
    """Opens when the expected number of guardrails has passed the input."""

    def __init__(self) -> None:
        self._opened = asyncio.Event()
        self._remaining_guardrails = 0
        self._waiting_model_calls: list[asyncio.Task[Any]] = []

    @property
    def is_open(self) -> bool:
        """Whether all guardrails have passed the input."""
        return self._opened.is_set()

    async def wait(self) -> None:
        """Returns when the gate is open."""
        await self._opened.wait()

    def expect(self, guardrail_count: int) -> None:
        """Sets how many guardrails must pass the input."""
        self._remaining_guardrails = guardrail_count
        if not guardrail_count:
            self._opened.set()

    def record_pass(self) -> None:
        """Records that one guardrail has passed the input."""
        self.expect(self._remaining_guardrails - 1)

    def record_model_call(self) -> None:
        """Records that the current task begins a model call, which will wait if the gate is closed."""
        if self.is_open:
            return
        if task := asyncio.current_task():
            self._waiting_model_calls.append(task)

    def cancel_model_calls(self) -> None:
        """Cancels the model calls that began at the closed gate. The SDK does not do so if a guardrail raises."""
        for task in self._waiting_model_calls:
            task.cancel()
