// Package runtrace computes the spans of an ended run from its records. It uses nothing else, so every node gets the same
// spans with the same ids, and a replay adds none. Names and attributes follow OpenTelemetry's conventions for generative AI.
//
// Each attempt of a step is a span. A step with several attempts has another span around them. A tool call without a step is a
// span from its arguments to its result, and so is the time between a STEP_STARTED and its STEP_FINISHED.
package runtrace
