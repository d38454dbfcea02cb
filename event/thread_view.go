package event

import "encoding/json"

// This file has the queries and results with which readers get a list of threads, or a thread's events.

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
