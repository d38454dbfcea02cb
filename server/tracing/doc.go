// Package tracing sends OpenTelemetry traces of a node. A request that carries a traceparent header gets a span, and so do
// its write to the log and the reads of the written events by tails on every node. So a trace shows the way of an event
// from its host to its readers.
//
// With [Tracer.ExportRuns], each new run stores its parent span, and the leader sends the spans of each run that ends.
// Package runtrace computes them.
//
// The package wraps the interfaces of the gateway. Without a [Tracer], none of its code runs.
package tracing
