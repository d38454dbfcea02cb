package reads

import "github.com/runlog/runlog/event"

// Readable lists the runs that a caller may read. The zero value contains no run.
type Readable struct {
	Prefixes []string // of the ids of runs, or of their threads
	Threads  []event.ThreadID
	Runs     []event.RunID
}

// Allows reports whether a caller may do something with a run in a thread.
type Allows func(event.Verb, event.RunID, event.ThreadID) bool
