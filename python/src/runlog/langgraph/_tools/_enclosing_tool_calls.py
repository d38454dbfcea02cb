"""Tracks the tool calls inside which the current code runs. A tool can run an agent that has more tools.

The option `no_repeat` names the tools that must not run again after a host has died. It also holds for such inner
agents.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from ._tool_call import DurableCall

_enclosing_calls: ContextVar[tuple[DurableCall, ...]] = ContextVar("runlog_calls_around", default=())
"""The outermost call comes first."""


@contextmanager
def inside(call: DurableCall) -> Iterator[None]:
    """Makes a call the innermost one."""
    token = _enclosing_calls.set((*_enclosing_calls.get(), call))
    try:
        yield
    finally:
        _enclosing_calls.reset(token)


def innermost_call() -> DurableCall | None:
    """Returns the call whose tool is running."""
    return next(reversed(_enclosing_calls.get()), None)


def is_no_repeat_in_outer_agent(name: str) -> bool:
    """Reports whether an outer agent has a tool in its `no_repeat`."""
    return any(name in call.no_repeat for call in _enclosing_calls.get())


def is_outside_no_repeat_tools() -> bool:
    """Reports whether the caller is outside all tools of `no_repeat`."""
    return all(call.repeat for call in _enclosing_calls.get())
