package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// ThreadFold contains projections of a thread, or of some of its runs, at one moment.
type ThreadFold struct {
	// Folds are the requested projections, in the order of the request.
	Folds []Fold
	// Runs are the runs that were processed, in this order.
	Runs []ThreadRun
	// Missing is the run at which a chain of parents stopped, because it is not a run of the thread, or was deleted. It
	// is empty if the chain is complete, and for a whole thread.
	Missing event.RunID
	// Queued is for the fold of a branch, which is the conversation that ends with a given run. It is the [ThreadRun.Number] of
	// the oldest run that is still queued before that run, or 0. Its messages can later appear between those of Runs.
	Queued uint64
	// Deleted is for the fold of a branch, too. It counts the deleted runs that the branch passes because the run after them names no
	// parent. Their ids are not known any more.
	Deleted uint64
	// AfterDeleted has the runs of the branch that follow such deleted runs.
	AfterDeleted []event.RunID
}

// ThreadRun is a run and the number of its events that were processed.
type ThreadRun struct {
	RunID event.RunID
	Tail  event.Offset
	Ended bool
	// SID and Chain distinguish an ended run from any other that has had its id. Chain is a hash of all its records.
	SID   event.SID
	Chain uint64
	// Number is that of [NumberRun].
	Number uint64
}

// BeginRun tells a fold that the next records belong to another run of the thread. What the previous run left open is
// not changed, because no event can continue it. In the tool history, each call then names the run that made it and the
// run that gave its result.
func BeginRun(f Fold, run event.RunID) {
	// Each fold drops what it has for the streaming of the previous run, such as the message that a chunk without an id would
	// continue. f.ids gives unique ids to messages and calls: see [NumberRun].
	switch f := f.(type) {
	case *transcriptFold:
		f.chunks = agui.ChunkStreams{}
		f.spans.Reset()
		clear(f.streaming)
		f.ids.nextRun()
	case *toolsFold:
		f.chunks = agui.ChunkStreams{}
		f.leaveRun()
		f.run = jsonbytes.Quote(string(run))
		f.ids.nextRun()
	case *outlineFold:
		f.chunks = agui.ChunkStreams{}
		f.ids.nextRun()
	}
}

// NumberRun tells a fold that the next run has this number in its thread, counted from 1. If a run uses the id of an earlier
// message or call again, the fold gives that use a unique id, which contains the run's number. With NumberRun, that id stays
// the same when earlier runs are purged. Without it, runs are counted from the first one that the fold processes.
func NumberRun(f Fold, number uint64) {
	switch f := f.(type) {
	case *transcriptFold:
		f.ids.beginRun(number)
	case *toolsFold:
		f.ids.beginRun(number)
	case *outlineFold:
		f.ids.beginRun(number)
	}
}
