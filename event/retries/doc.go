// Package retries has what nodes compute and store when they retry a run.
//
// A retry is a new run that continues a failed one. For example, a run finishes the step "model", and fails in "charge". Its retry
// keeps the result of "model", and runs "charge" again. Every host of the retry must continue in the same way, so the retry's
// RUN_STARTED stores how: in a [Note]. A [Plan] has what the node needs to write that event.
//
// Apply reads notes, so nothing here reads a clock, a random source or the environment.
package retries
