package event

import "strings"

// Reach is a filter for runs: it selects them by prefixes of their ids and of their threads' ids. An empty prefix matches all.
//
// The stored key of a claim is a hash of its reach, printed with %#v. So the names of this type, its package and its fields must
// stay stable.
type Reach struct {
	// Threads is the beginning of the ids of their threads, or the whole id if OneThread is set.
	Threads   string
	OneThread bool
	// Runs is the beginning of their own ids.
	Runs string
}

// Covers reports whether the filter selects a run.
func (r Reach) Covers(thread ThreadID, run RunID) bool {
	if r.OneThread && len(thread) != len(r.Threads) {
		return false
	}
	return strings.HasPrefix(string(thread), r.Threads) && strings.HasPrefix(string(run), r.Runs)
}
