package replica

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// localWrites records how far this node's state must be, so that clients see what they wrote through this
// node. The leader acknowledges a follower's writes, often before the follower has applied them.
//
// A read of one run does not wait for writes to others. But the runs share a fixed number of buckets. So a read
// may sometimes wait a few milliseconds for a write to another run.
type localWrites struct {
	last  atomic.Uint64               // index of the last write
	wide  atomic.Uint64               // of the last write that can change more than one run
	runs  [writeBuckets]atomic.Uint64 // of the last write to a run
	state atomic.Uint64               // this node's state has at least this index
}

const writeBuckets = 4096

var bucketSeed = maphash.MakeSeed()

func (w *localWrites) bucket(id event.RunID) *atomic.Uint64 {
	return &w.runs[maphash.String(bucketSeed, string(id))%writeBuckets]
}

// record records a write that was applied at index.
func (w *localWrites) record(cmd command.Command, index uint64) {
	raise(&w.last, index)
	if id := runOf(cmd); id != "" {
		raise(w.bucket(id), index)
	} else {
		raise(&w.wide, index)
	}
	if c, ok := cmd.(command.CreateRun); ok && c.Append != nil {
		raise(w.bucket(c.Caller), index)
	}
}

// needed returns the index that a read of a run needs; if id is empty, a read of everything. It returns 0 if
// the state already has it.
func (w *localWrites) needed(id event.RunID) uint64 {
	index := w.last.Load()
	if id != "" {
		index = max(w.wide.Load(), w.bucket(id).Load())
	}
	if index <= w.state.Load() {
		return 0
	}
	return index
}

// raise sets v to index if index is higher.
func raise(v *atomic.Uint64, index uint64) {
	for old := v.Load(); old < index && !v.CompareAndSwap(old, index); old = v.Load() {
	}
}

// runOf returns the only run that a command can change, or "" if it can change others.
func runOf(cmd command.Command) event.RunID {
	switch c := cmd.(type) {
	case *command.Append:
		// A run can take over the messages of runs that are queued behind it in its thread. Such an append also ends those runs.
		if event.AnyTakes(c.Events) {
			return ""
		}
		return c.Run
	case command.CreateRun:
		if c.Interrupt || c.Enqueue || c.Retry { // it can end or wake other runs of its thread, or return an existing retry
			return ""
		}
		return c.Run
	case command.PatchRun:
		return c.Run
	case command.DeleteRun:
		return c.Run
	case command.AcquireLease:
		return c.Run
	case command.ReleaseLease:
		return c.Run
	case *command.ReleaseToWait:
		return c.Run
	case command.SetSlot:
		return c.Run
	case *command.OpenRunStream:
		return c.Run
	case *command.AppendRunStream:
		if event.AnyTakes(c.Messages.Events) {
			return ""
		}
		return c.Run
	}
	return ""
}
