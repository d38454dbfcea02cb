// Package childrun has what nodes need for the calls with which a run creates child runs: the id and the thread of a call
// (call_id.go), and what the child's last events say about its result (result.go). Programs see a call as an [event.Call].
//
// Apply computes these ids, so nothing here reads a clock, a random source or the environment.
package childrun
