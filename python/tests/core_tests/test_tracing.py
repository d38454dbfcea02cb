"""The ids of spans, and the header. test/traces has the tests with a collector."""

from opentelemetry import trace

import runlog
from runlog._tracing import Spans, traceparent_for

TRACE = "0af7651916cd43dd8448eb211c80319c"
REQUEST = f"00-{TRACE}-b7ad6b7169203331-01"


def test_an_attempt_has_the_id_that_the_cluster_computes() -> None:
    spans = Spans("r", 2, {"runlog.traceparent": REQUEST})
    with [spans.of_attempt("ä#1") for _ in range(3)][-1]:
        assert traceparent_for("POST", "/v1/runs") == f"00-{TRACE}-0637aa7391a84a71-01".encode()
        assert traceparent_for("POST", "/v1/runs/r/events") is None
    assert traceparent_for("POST", "/v1/runs") is None


async def test_a_run_that_is_not_exported_stays_in_the_span_of_the_program(log: runlog.Client) -> None:
    span = trace.NonRecordingSpan(trace.SpanContext(int(TRACE, 16), 0xB7AD6B7169203331, False, trace.TraceFlags(1)))

    async def agent(run: runlog.Run) -> bool:
        return await run.step("look", lambda _: trace.get_current_span() is span)

    with trace.use_span(span):
        assert traceparent_for("POST", "/v1/runs/r/cancel") == REQUEST.encode()
        assert traceparent_for("POST", "/v1/claims") is None
        assert (await log.record(agent)).result is True
