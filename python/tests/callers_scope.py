"""A transport and tools that bind each call to the step or the run of its caller.

A test can so create them before its runs. That is safe only where no queue is shared.
"""

import functools
import inspect
from typing import Any

import runlog
from runlog._runtime._thread_origins import context_of_caller
from runlog.models import bind_to_run, durable_tool, transport_for


def callers_scope() -> runlog.Run | runlog.Step | None:
    return context_of_caller().run(runlog.current_step) or runlog.current_run()


class CallersTransport:
    """Takes the arguments of `transport_for`, without the scope."""

    def __init__(self, transport: Any = None, **options: Any) -> None:
        self._transport, self._options = transport, options

    def handle_request(self, request: Any) -> Any:
        return transport_for(callers_scope(), self._transport, **self._options).handle_request(request)

    async def handle_async_request(self, request: Any) -> Any:
        return await transport_for(callers_scope(), self._transport, **self._options).handle_async_request(request)

    def close(self) -> None: ...

    async def aclose(self) -> None: ...

    def __enter__(self) -> None: ...

    def __exit__(self, *_: object) -> None: ...

    async def __aenter__(self) -> None: ...

    async def __aexit__(self, *_: object) -> None: ...


def callers_tool(fn: Any = None, /, **options: Any) -> Any:
    """Is used like `durable_tool`."""
    if fn is None:
        return functools.partial(callers_tool, **options)
    tool = durable_tool(fn, **options)

    def blocking(*arguments: Any, **named: Any) -> Any:
        return bind_to_run(tool, callers_scope())(*arguments, **named)

    async def asynchronous(*arguments: Any, **named: Any) -> Any:
        return await blocking(*arguments, **named)

    return functools.wraps(fn)(asynchronous if inspect.iscoroutinefunction(fn) else blocking)
