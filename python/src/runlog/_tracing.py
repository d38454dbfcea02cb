"""Connects the package with OpenTelemetry, if the program has imported it.

The cluster exports the spans of runs and steps, and the host exports none. The host only links the program's spans
with them: it sends the program's current span with requests, and makes the cluster's spans current in the agent.
"""

import re
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

from ._api_types import JsonObject

# A W3C `traceparent` header. The groups are the trace id and the flags.
_TRACEPARENT = re.compile(r"00-(?!0{32})([0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-([0-9a-f]{2})")


def traceparent_for(method: str, path: str) -> bytes | None:
    """Returns the `traceparent` header of the current span for a request, or None if the request gets none.

    Only requests about runs, threads and schedules get one. Claims and renewals do not, because they serve many runs.
    """
    trace = _trace_module()
    if not trace or not path.startswith(("/v1/runs", "/v1/threads", "/v1/schedules")):
        return None
    span = trace.get_current_span().get_span_context()
    # Inside an agent, the current span is remote: it is the cluster's span of the run or of a step. Only the creation
    # of a run gets such a parent. Otherwise each append would add a span to the trace.
    if not span.is_valid or (span.is_remote and (method, path) != ("POST", "/v1/runs")):
        return None
    return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags & 1:02x}".encode()


class Spans:
    """Makes the cluster's span of a run or a step current, so that the program's own spans become its children.

    The host computes the ids of these spans as the cluster does: it builds a span's name, and hashes it.
    """

    def __init__(self, run_id: str, epoch: int, metadata: JsonObject | None) -> None:
        self._run_id, self._epoch = run_id, epoch
        self._parent = _TRACEPARENT.fullmatch(str((metadata or {}).get("runlog.traceparent")))
        self._begun: Counter[str] = Counter()

    def of_run(self) -> AbstractContextManager[None]:
        """Returns a context manager that makes the span of the run the current one."""
        return self._inside(self._run_id)

    def of_attempt(self, step: str) -> AbstractContextManager[None]:
        """Returns a context manager that makes the span of a step's next attempt the current one."""
        if not self._parent:
            return nullcontext()
        self._begun[step] += 1
        # The span's name: the number of the attempt on this host, the lease's epoch, the step, and the run.
        return self._inside(f"{self._begun[step]}\0{self._epoch}\0{step}\0{self._run_id}")

    @contextmanager
    def _inside(self, name: str) -> Iterator[None]:
        trace = _trace_module()
        if not trace or not self._parent:
            yield
            return
        trace_id = int(self._parent[1], 16)
        flags = trace.TraceFlags(int(self._parent[2], 16) & 1)  # only the flag `sampled`
        span = trace.NonRecordingSpan(trace.SpanContext(trace_id, span_id(name), is_remote=True, trace_flags=flags))
        with trace.use_span(span, record_exception=False, set_status_on_exception=False):
            yield


def span_id(name: str) -> int:
    """Returns the id of the span with a name. It is the FNV-1a hash, as in the Go package internal/traceparent."""
    value = 0xCBF29CE484222325
    for byte in name.encode(errors="replace"):
        value = (value ^ byte) * 0x100000001B3 % 2**64
    return value


def _trace_module() -> Any:
    module = sys.modules.get("opentelemetry.trace")
    return module if hasattr(module, "use_span") else None  # another thread can be importing it
