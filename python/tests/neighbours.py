"""Libraries that patch the same parts of Python as the package. `python/neighbours` runs tests beside them.

RUNLOG_NEIGHBOUR names one, and RUNLOG_NEIGHBOUR_STARTS says whether it starts `before` or `after` the package has made
its changes. None of them sends anything.
"""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, NamedTuple

NAME, STARTS = os.environ.get("RUNLOG_NEIGHBOUR"), os.environ.get("RUNLOG_NEIGHBOUR_STARTS")


class Neighbour(NamedTuple):
    span: Callable[[str], AbstractContextManager[Any]]
    """Opens a span with a name."""
    current: Callable[[], str | None]
    """Returns the name of the caller's span."""


def sentry() -> Neighbour:
    import sentry_sdk

    class Nowhere(sentry_sdk.transport.Transport):
        def capture_envelope(self, envelope: object) -> None:
            pass

    @contextmanager
    def span(name: str) -> Iterator[None]:
        with sentry_sdk.isolation_scope() as scope:
            scope.set_tag("span", name)
            yield

    sentry_sdk.init(dsn="http://key@127.0.0.1/1", transport=Nowhere, traces_sample_rate=1.0)
    return Neighbour(span, lambda: sentry_sdk.get_isolation_scope()._tags.get("span"))


def opentelemetry() -> Neighbour:
    from opentelemetry import trace
    from opentelemetry.instrumentation.asyncio import AsyncioInstrumentor
    from opentelemetry.instrumentation.threading import ThreadingInstrumentor
    from opentelemetry.sdk.trace import TracerProvider

    trace.set_tracer_provider(TracerProvider())
    ThreadingInstrumentor().instrument()
    AsyncioInstrumentor().instrument()
    return Neighbour(trace.get_tracer("test").start_as_current_span, _span_of_opentelemetry)


def ddtrace() -> Neighbour:
    off = ("DD_INSTRUMENTATION_TELEMETRY", "DD_REMOTE_CONFIGURATION", "DD_CRASHTRACKING", "DD_RUNTIME_METRICS")
    os.environ.update({f"{name}_ENABLED": "false" for name in off}, DD_TRACE_AGENT_URL="unix:///nowhere")
    import ddtrace.auto
    from ddtrace.trace import TraceFilter, tracer

    class Nowhere(TraceFilter):
        def process_trace(self, trace: object) -> None:
            pass

    names: dict[int, str] = {}

    @contextmanager
    def span(name: str) -> Iterator[None]:
        with tracer.trace(name) as opened:
            names[opened.span_id] = name
            yield

    tracer.configure(trace_processors=[Nowhere()])
    return Neighbour(span, lambda: names.get(getattr(ddtrace.tracer.current_trace_context(), "span_id", 0)))


def logfire() -> Neighbour:
    import logfire
    from opentelemetry import trace

    names: dict[int, str] = {}

    @contextmanager
    def span(name: str) -> Iterator[None]:
        with logfire.span("test"):
            names[trace.get_current_span().get_span_context().span_id] = name
            yield

    logfire.configure(send_to_logfire=False, console=False)
    logfire.instrument_openai()
    logfire.instrument_openai_agents()
    logfire.instrument_anthropic()
    return Neighbour(span, lambda: names.get(trace.get_current_span().get_span_context().span_id))


def _span_of_opentelemetry() -> str | None:
    return getattr(sys.modules["opentelemetry.trace"].get_current_span(), "name", None)


started: list[Neighbour] = []


def start(moment: str) -> None:
    """Starts the neighbour if this is its moment. At `after`, the program must have imported its adapters."""
    if not NAME or moment != STARTS or started:
        return
    if moment == "after":
        from runlog._runtime._thread_origins import watch_threads

        watch_threads()  # as the first run of a client does
    started.append({one.__name__: one for one in (sentry, opentelemetry, ddtrace, logfire)}[NAME]())
