"""The way from the code of a library, in any thread, to the run of its agent."""

import asyncio
import concurrent.futures
from collections.abc import Coroutine
from typing import Any, TypeVar

from .._errors import RunlogError
from .._run import Run, run_of_agent
from .._runtime._threads import context_of_caller
from ._owner import warn_outside_runs

T = TypeVar("T")


def run_of_caller() -> Run[Any] | None:
    """Returns None outside agents."""
    if not (run := context_of_caller().get(run_of_agent)):
        warn_outside_runs()
    return run


def wait_for(run: Run[Any], work: Coroutine[Any, Any, T], what: str, advice: str) -> T:
    """Does some work in the host's event loop, and blocks the caller's thread until then."""
    execution = run._execution
    refusal = execution.progress.refusal(None)  # then the event loop can end at any moment
    if not refusal and _running_loop() is execution.hold.loop:
        # Libraries catch exceptions, and give those of tools to the model. This one must reach the programmer.
        detail = f"{what} is called in the event loop, where it cannot wait for a step. {advice}"
        refusal = execution.fail(RunlogError("blocking_call", f"{detail}, or call it through asyncio.to_thread"))
    if refusal:
        work.close()
        raise refusal
    try:
        return context_of_caller().run(asyncio.run_coroutine_threadsafe, work, execution.hold.loop).result()
    except concurrent.futures.CancelledError:  # this is an Exception, so a library would catch it and go on
        raise asyncio.CancelledError from None


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None
