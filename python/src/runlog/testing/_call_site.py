"""Finds the line in the user's code that calls a step or an effect, for the failure messages of the crash test."""

import asyncio
import sys
from collections.abc import Iterator
from types import FrameType
from typing import Any

_LIBRARIES = {*sys.stdlib_module_names, "runlog", "agents", "anyio", "langgraph", "langchain", "langchain_core"}


def line_of_caller() -> str:
    """Returns ` (FILE:LINE)`. A step in a task of its own, as in `gather`, gets the line that waits for it."""
    frame: FrameType | None = sys._getframe()
    # Go up the stack until the frame in which the event loop runs the current task.
    while frame and frame.f_globals.get("__name__") != "asyncio.events":
        if line := line_of_frame(frame):
            return line
        frame = frame.f_back
    # The stack has no user code. Search the tasks that have created this task instead.
    task: Any = asyncio.current_task() if frame else None
    while task:
        # `watch_races` has replaced this method with an object that has a weak reference to the task's creator.
        creator = getattr(task.remove_done_callback, "creator", None)
        task = creator() if creator else None
        if not task:
            break
        for coroutine in reversed([*coroutines_of(task)]):
            if line := line_of_frame(coroutine.cr_frame):
                return line
    return ""


def coroutines_of(task: asyncio.Task[Any]) -> Iterator[Any]:
    """Yields the chain of coroutines that a task awaits, the outermost first."""
    coroutine: Any = task.get_coro()
    coroutine = getattr(coroutine, "_work", coroutine)  # unwraps the `_ExitGuardedCoroutine` of runlog's task factory
    while getattr(coroutine, "cr_frame", None):
        yield coroutine
        coroutine = coroutine.cr_await


def line_of_frame(frame: FrameType) -> str:
    """Returns ` (FILE:LINE)` for a frame of the user's code, and "" for a frame of a library."""
    is_users = str(frame.f_globals.get("__name__")).partition(".")[0] not in _LIBRARIES
    return f" ({frame.f_code.co_filename}:{frame.f_lineno})" if is_users else ""
