// Package skip is the test clock: it lets a test move the time of a temporary node. Other nodes do not have its routes.
//
// A test calls POST /v1/test/skip. The node waits until the agents only wait, and then moves the log's time in one jump.
//
// A host keeps short waits on its own clock, so it must learn of the jump. The response to a claim has skippedMs, the sum of
// all jumps before it. While a host has such runs, it repeats POST /v1/test/clock with the round of the last response, and with
// the runs that only wait. The node responds when it begins another round, and sends the present sum.
package skip
