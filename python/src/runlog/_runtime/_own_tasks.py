"""Starts the tasks of this package."""

import asyncio
from collections.abc import Coroutine
from contextvars import Context
from typing import Any


def start_task[T](coroutine: Coroutine[Any, Any, T], *, context: Context | None = None) -> asyncio.Task[T]:
    """Like `asyncio.create_task`, which OpenTelemetry replaces with a function that wraps each coroutine.

    A wrapped coroutine would count as a task of the agent, and shift the paths of the others (see `_task_paths.py`).
    """
    return asyncio.get_running_loop().create_task(coroutine, context=context)
