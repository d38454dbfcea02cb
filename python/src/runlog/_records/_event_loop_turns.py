"""Waits until the agent's code has reacted to the result of a step.

A replay returns stored results one by one, and the agent must have called its next steps before it gets the next
result. asyncio cannot tell when that has happened. So these functions wait for a fixed number of "turns", which are
iterations of the event loop.
"""

import asyncio
from collections.abc import Callable

_TURNS = 20  # each task, gather or wait between the step and the code needs up to 3
_MAX_DUE = 32  # an event loop with more ready callbacks counts as busy, without inspecting them


async def let_code_run() -> None:
    """Returns when the agent's code has done what it can do without waiting."""
    for _ in range(_TURNS):
        await asyncio.sleep(0)


def after_turns(callback: Callable[[], None], turns: int = _TURNS) -> None:
    """Calls a callback after some iterations of the event loop."""
    if turns:
        asyncio.get_running_loop().call_soon(after_turns, callback, turns - 1)
    else:
        callback()


def after_reactions(callback: Callable[[], None], turns: int = _TURNS) -> None:
    """Like `after_turns`, but it calls the callback early once the event loop has nothing else to run."""
    loop = asyncio.get_running_loop()
    # Always wait for the first turn. Wait for further ones only while the event loop is busy.
    if turns == _TURNS or (turns and has_work(loop)):
        loop.call_soon(after_reactions, callback, turns - 1)
    else:
        callback()


def has_work(loop: asyncio.AbstractEventLoop) -> bool:
    """Returns whether other callbacks are due in an event loop.

    asyncio has no public list of them. Another event loop, such as uvloop, always counts as busy.
    """
    if (due := getattr(loop, "_ready", None)) is None or len(due) > _MAX_DUE:
        return True
    ready = [*due]  # a copy, because other threads can add callbacks
    # Other calls of `after_reactions` are no work. Otherwise two of them would keep each other waiting.
    return any(handle._callback is not after_reactions for handle in ready)
