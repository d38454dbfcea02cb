package reads

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
)

// ThreadQuery selects a page of one thread's runs, the newest first. The zero value is the first page.
type ThreadQuery struct {
	Head   event.RunID // only the chain of parents that ends at this run; empty: all runs
	Limit  int         // of runs; 0: event.DefaultRunLimit; at most event.MaxRunLimit
	Before string      // NextCursor of the previous page
}

// ThreadView shows a thread at one moment. If the thread has no runs, only its id is set.
//
// Invariant: a stream that continues at Cursor misses no event after this view, and repeats none that the view
// includes.
type ThreadView struct {
	ThreadID   event.ThreadID
	Cursor     event.ThreadCursor
	ActiveRun  *event.Run  // the newest open run that is not queued, or nil
	Queued     []QueuedRun // the oldest first
	Runs       []event.Run // the newest first, without their open messages and calls
	Interrupts []event.Interrupt
	NextCursor string // of older runs; empty on the last page
	Metadata   json.RawMessage
	// The tool call of an interrupt is usually looked up in the transcript at Cursor. If runs have overlapped, it may not be
	// there. NamedAt then maps the interrupt's id to a run: the transcript up to that run has the call.
	NamedAt map[string]event.RunID
	// Resumed has the indexes in Interrupts of those that an open run has resumed.
	Resumed []int
}

// ThreadRecordPage is the result of one read of a thread's events. They are sorted by run, then by offset.
type ThreadRecordPage struct {
	Records []event.ThreadRecord
	Next    event.ThreadCursor // where the next read continues
	// Cycle is higher for a thread that has begun again after its id was forgotten. Earlier cursors mean nothing in that thread.
	Cycle uint64
	// Overdue has those runs of a page of step records that retention keeps only while something needs them.
	Overdue []event.RunID
}

// QueuedRun is a run that waits for its thread, with the messages of its input. Its JSON is part of the API.
type QueuedRun struct {
	event.Run
	Messages json.RawMessage `json:"messages"`
}

// InboxRun is a queued run that an inbox can take.
type InboxRun struct {
	RunID   event.RunID
	Ordinal event.Ordinal
}
