package event

import "encoding/json"

// This file has the queries and results with which readers get one thread, a list of threads, or a thread's events.

// ThreadQuery selects a page of one thread's runs, the newest first. The zero value is the first page.
type ThreadQuery struct {
	Head   RunID  // only the chain of parents that ends at this run; empty: all runs
	Limit  int    // of runs; 0: DefaultRunLimit; at most MaxRunLimit
	Before string // NextCursor of the previous page
}

// ThreadView shows a thread at one moment. If the thread has no runs, only its id is set.
//
// Invariant: a stream that continues at Cursor misses no event after this view, and repeats none that the view
// includes.
type ThreadView struct {
	ThreadID   ThreadID
	Cursor     ThreadCursor
	ActiveRun  *Run        // the newest open run that is not queued, or nil
	Queued     []QueuedRun // the oldest first
	Runs       []Run       // the newest first, without their open messages and calls
	Interrupts []Interrupt
	NextCursor string // of older runs; empty on the last page
	Metadata   json.RawMessage
	// The tool call of an interrupt is usually looked up in the transcript at Cursor. If runs have overlapped, it may not be
	// there. NamedAt then maps the interrupt's id to a run: the transcript up to that run has the call.
	NamedAt map[string]RunID
	// Resumed has the indexes in Interrupts of those that an open run has resumed.
	Resumed []int
}

// ThreadFilter selects the threads of a list. The zero value selects all.
type ThreadFilter struct {
	Prefix       string    // of the thread's id
	Agent        AgentName // of its newest run
	Metadata     Labels    // of the thread itself
	Since, Until *Time     // only threads whose last activity was at Since or later, and before Until
	// OnlyFailedChildren leaves out a thread whose newest run is a child of another run, unless that child has failed or is lost.
	OnlyFailedChildren bool
	// NoChildren leaves out the threads of all children, also of deferred and failed ones.
	NoChildren bool
}

// ThreadSummary is a thread in a list.
type ThreadSummary struct {
	ThreadID     ThreadID        `json:"threadId"`
	Runs         uint64          `json:"runs"` // without deleted runs
	LastActivity Time            `json:"lastActivity"`
	ActiveRuns   []RunID         `json:"activeRuns"`
	Agent        AgentName       `json:"agent,omitempty"`   // of its newest run
	Summary      *Summary        `json:"summary,omitempty"` // only if the list was requested with summaries
	Metadata     json.RawMessage `json:"metadata,omitempty"`
}

// ThreadRecord is an event with its position in a thread.
type ThreadRecord struct {
	Run    RunID
	Cursor ThreadCursor // directly after this event
	Record
}

// ThreadRecordPage is the result of one read of a thread's events. They are sorted by run, then by offset.
type ThreadRecordPage struct {
	Records []ThreadRecord
	Next    ThreadCursor // where the next read continues
	// Cycle is higher for a thread that has begun again after its id was forgotten. Earlier cursors mean nothing in that thread.
	Cycle uint64
	// Overdue has those runs of a page of step records that retention keeps only while something needs them.
	Overdue []RunID
}

// ChangePage is the result of one read of the stream of changes.
type ChangePage struct {
	First   Offset // the oldest change that is kept
	Tail    Offset // the offset that the next change will get
	Changes []Change
}
