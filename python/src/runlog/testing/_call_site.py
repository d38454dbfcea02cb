"""Inspects the user's code for the crash test.

`line_of_caller` finds the line that calls a step or an effect, for failure messages. `loops_over_sets` finds loops
whose order would differ in another process, which breaks the replay on a new host.
"""

import asyncio
import gc
import sys
from collections.abc import Iterator
from types import FrameType
from typing import Any

_LIBRARIES = {*sys.stdlib_module_names, "runlog", "agents", "anyio", "langgraph", "langchain", "langchain_core"}
_SET_ITERATOR = type(iter(set[str]()))


def line_of_caller() -> str:
    """Returns ` (FILE:LINE)`. A step in a task of its own, as in `gather`, gets the line that waits for it."""
    frame: FrameType | None = sys._getframe()
    while frame and frame.f_globals.get("__name__") != "asyncio.events":
        if line := _line_of(frame):
            return line
        frame = frame.f_back
    # The stack has no user code. Search the tasks that have created this task instead.
    task: Any = asyncio.current_task() if frame else None
    while task:
        creator = getattr(task.remove_done_callback, "creator", None)  # `watch_races` has stored this weak reference
        task = creator() if creator else None
        if not task:
            break
        for coroutine in reversed([*_coroutines_of(task)]):
            if line := _line_of(coroutine.cr_frame):
                return line
    return ""


def loops_over_sets(task: asyncio.Task[Any]) -> Iterator[Any]:
    """Yields the iterators of a suspended task over sets whose order depends on the process.

    All hosts of a test share one process, so no crash would show that order.
    """
    for coroutine in _coroutines_of(task):
        if _line_of(coroutine.cr_frame):
            # The garbage collector lists what a frame refers to, including the hidden iterator of a `for` loop.
            found = gc.get_referents(coroutine if sys.version_info >= (3, 11) else coroutine.cr_frame)
            found += gc.get_referents(*(one for one in found if isinstance(one, enumerate | zip | map | filter)))
            for one in found:
                if isinstance(one, _SET_ITERATOR) and not all(map(_has_fixed_hash, _items_of(one))):
                    yield one


def _items_of(iterator: object) -> list[object]:
    return [item for items in gc.get_referents(iterator) if isinstance(items, set | frozenset) for item in items]


def _has_fixed_hash(item: object) -> bool:
    """Returns whether an item has the same hash in each process. Python randomizes the hashes of strings."""
    return all(map(_has_fixed_hash, item)) if isinstance(item, tuple) else isinstance(item, int | float)


def _coroutines_of(task: asyncio.Task[Any]) -> Iterator[Any]:
    """Yields the chain of coroutines that a task awaits, the outermost first."""
    coroutine: Any = task.get_coro()
    coroutine = getattr(coroutine, "_work", coroutine)  # unwraps the `_Guarded` of runlog's task factory
    while getattr(coroutine, "cr_frame", None):
        yield coroutine
        coroutine = coroutine.cr_await


def _line_of(frame: FrameType) -> str:
    """Returns ` (FILE:LINE)` for a frame of the user's code, and "" for a frame of a library."""
    is_users = str(frame.f_globals.get("__name__")).partition(".")[0] not in _LIBRARIES
    return f" ({frame.f_code.co_filename}:{frame.f_lineno})" if is_users else ""
