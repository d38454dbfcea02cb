// Package alignment compares a replay with the log of its run. A host that takes over a run can send the run's whole
// stream again. An [Aligner] finds out which of these events the log already has, and which to append.
//
// Both sides must have the same texts, ids, names, roles, results, state snapshots, metadata of messages and outcome. Starts,
// ends, results, steps and changes of the state must have the same order. A framework does not repeat the rest exactly, so
// these may differ: where deltas are cut, the order of deltas with different ids, empty deltas, timestamps, rawEvent, usage,
// the order of JSON fields, and CUSTOM and RAW events that only one side has.
package alignment
