// Package tail serves the events of a run, and the stream of changes of all runs (change_feed*.go). All responses come
// from this node's own state.
//
// api.go chooses the form of the response: one JSON page (page.go), or a tail that sends server-sent events or lines
// (tail.go, tail_response_start.go, framing.go). A tail can begin with a snapshot instead of the earlier events (connect.go,
// connect_later_events.go). Only step_records.go returns the content of step records.
//
// Tails that wait at the end of the same run share their work (tail_sharing.go). One of them reads and encodes the new
// events for all (shared_buffer.go), and one goroutine writes to all their connections (fan_out.go).
package tail
