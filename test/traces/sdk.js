// Sets up OpenTelemetry as a program does.
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { TracerProvider } from "@opentelemetry/sdk-trace";

context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
trace.setGlobalTracerProvider(new TracerProvider());

export const tracer = trace.getTracer("test");

/**
 * Makes a span of the program, and prints where it belongs.
 * @param {string} name
 */
export function report(name) {
  const span = tracer.startSpan(name);
  span.end();
  console.log(
    JSON.stringify({ name, traceId: span.spanContext().traceId, parentSpanId: span.parentSpanContext?.spanId }),
  );
}
