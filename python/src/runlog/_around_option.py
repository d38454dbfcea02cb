"""The public side of the client's option `around`, a hook that encloses each agent and each attempt of a step."""

import inspect
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import dataclass
from typing import Any

from ._run import Run
from ._step import Attempt, Step


@dataclass(frozen=True)
class Scope:
    """The code around which the hook `around` of a client runs: an agent, or the function of a step.

    The hook also runs around each job that such code gives to the loop's default executor, unless it is only async. It
    does not run for a step with a stored result, or in a thread that you start yourself. The `timeout` of a step
    includes the hook's entry, but not its exit after a result.
    """

    run: Run[Any]
    step: Step | None
    """It is None outside steps."""
    name: str | None
    """The name of the step in the log, such as `order#1/pay#2`."""
    in_thread: bool
    """Whether the code is synchronous and has a thread of the host. Otherwise it runs in a task."""


Around = Callable[[Scope], AbstractContextManager[object] | AbstractAsyncContextManager[object]]


def checked_around(around: Around | None) -> Around | None:
    """Returns the option. It raises TypeError for a value that can never return a context manager.

    A generator function without `@contextmanager` is such a value, and so is an async function.
    """
    kinds = (inspect.isgeneratorfunction, inspect.isasyncgenfunction, inspect.iscoroutinefunction)
    if around is not None and (not callable(around) or any(is_kind(around) for is_kind in kinds)):
        wanted = "a function that takes the scope and returns a context manager, as @contextmanager makes one"
        raise TypeError(f"around must be {wanted}, not {around!r}")
    return around


def hook_for(around: Around, run: Run[Any]) -> Callable[[Attempt | None, bool], object]:
    """Returns the `around_hook` of a held run."""

    def hook(attempt: Attempt | None, in_thread: bool) -> object:
        # A step of another run can have called `record` for this run. Then `attempt` belongs to that other run.
        if attempt and attempt.writer is run._execution.writer:
            return around(Scope(run, attempt.step, attempt.name, in_thread))
        return around(Scope(run, None, None, in_thread))

    return hook
