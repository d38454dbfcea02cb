package search

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// What searches and statistics share: the sequence of the runs that a caller may read, and the throttled reading of their events.
//
// Both scan the runs from the newest to the oldest. A cursor is the stream id (SID) of a run, and a newer run has a higher one.
// So "after a cursor" means older. A grant is one entry of what a caller may read: a prefix of ids, a thread, or a set of runs.

// readable reports whether a caller may read the run.
func readable(r read.ListedRun, may *reads.Readable) bool {
	return readableThread(r.Thread, may) || slices.Contains(may.Runs, r.ID) || hasGrantedPrefix(string(r.ID), may)
}

// readableThread reports whether a caller may read the thread. A grant can also cover a run without its thread.
func readableThread(id event.ThreadID, may *reads.Readable) bool {
	return slices.Contains(may.Threads, id) || hasGrantedPrefix(string(id), may)
}

func hasGrantedPrefix(id string, may *reads.Readable) bool {
	return slices.ContainsFunc(may.Prefixes, func(prefix string) bool { return strings.HasPrefix(id, prefix) })
}

// untilCursor returns a cursor for a scan that wants only runs which were created before until. The runs that the cursor skips all
// were created at until or later, so the scan need not pass them one by one. The zero cursor skips nothing, and is returned if until
// is nil.
func untilCursor(s *state.State, until *event.Time) (after stored.StreamID, err error) {
	if until != nil {
		index := s.FlushedIndex()
		err = s.ViewStored(func(v *stored.View) (err error) { after, err = stored.StartedFrom(v.Txn, *until, index); return err })
	}
	return after, err
}

// readableRuns returns the runs after a cursor that a caller may read, the newest first. It uses all of the filter
// except its tool. It lists the runs of each grant separately, so the runs of other callers cost nearly no time.
func readableRuns(ctx context.Context, s *state.State, may *reads.Readable, f *event.RunFilter, after stored.StreamID) read.RunSequence {
	var lists []read.RunSequence
	// add adds the list for one grant.
	add := func(granted string, thread event.ThreadID, among map[event.RunID]event.Epoch) {
		lists = append(lists, read.ListRuns(ctx, s, event.RunQuery{
			GrantedPrefix: granted, Prefix: f.Prefix, ThreadPrefix: f.ThreadPrefix, ThreadID: thread, Status: f.Status, Agent: f.Agent, Metadata: f.Metadata,
			Since: f.Since, Until: f.Until,
		}, after, among))
	}
	granted := may.Prefixes
	if slices.ContainsFunc(granted, func(p string) bool { return strings.HasPrefix(f.Prefix, p) || strings.HasPrefix(f.ThreadPrefix, p) }) {
		granted = []string{""} // one grant covers all that the filter selects
	}
	for _, prefix := range granted {
		add(prefix, f.ThreadID, nil)
	}
	for _, thread := range may.Threads {
		if f.ThreadID == "" || f.ThreadID == thread {
			add("", thread, nil)
		}
	}
	if len(may.Runs) > 0 {
		// ListRuns uses only the keys of this map.
		among := make(map[event.RunID]event.Epoch)
		for _, id := range may.Runs {
			among[id] = 0
		}
		add("", f.ThreadID, among)
	}
	// Merge all lists into one. Without any grant, the result is the empty sequence.
	all := read.RunSequence(func(func(read.ListedRun, error) bool) {})
	for i, list := range lists {
		if i > 0 {
			list = mergeRuns(all, list)
		}
		all = list
	}
	return all
}

// mergeRuns merges two sequences in which the newest run comes first. A run that both have is returned once.
func mergeRuns(a, b read.RunSequence) read.RunSequence {
	return func(yield func(read.ListedRun, error) bool) {
		next, stop := iter.Pull2(b)
		defer stop()
		// runB and errB are the next element of b. hasB is false when b has ended.
		runB, errB, hasB := next()
		for runA, errA := range a {
			// Before runA, yield the runs of b that are newer, and so have a higher stream id. An error of b is yielded at once.
			for ; errA == nil && hasB && (errB != nil || bytes.Compare(runB.SID[:], runA.SID[:]) >= 0); runB, errB, hasB = next() {
				// Skip b's copy of runA. Yield anything else, and stop if the consumer says so or b has failed.
				if (errB != nil || runB.SID != runA.SID) && (!yield(runB, errB) || errB != nil) {
					return
				}
			}
			if !yield(runA, errA) || errA != nil {
				return
			}
		}
		// The rest of b is older than all runs of a.
		for hasB && yield(runB, errB) {
			runB, errB, hasB = next()
		}
	}
}

// paceBytes is how many bytes of records a scan reads between two calls of pace.step. In that call, the scan rests if it has
// used its share of the processors.
const paceBytes = 128 << 10

// feed gives the run's records to apply, beginning at an offset. It includes the content of step records. Only durations and
// numbers of tokens are taken from it.
func feed(ctx context.Context, s *state.RunRead, from event.Offset, p *pace, apply func(event.Record)) error {
	var paceErr error
	bytesRead := 0
	err := s.EachWhole(ctx, from, func(r event.Record) bool {
		apply(r)
		if bytesRead += len(r.Raw); bytesRead >= paceBytes {
			bytesRead, paceErr = 0, p.step(ctx)
		}
		return paceErr == nil
	})
	return errors.Join(err, paceErr)
}
