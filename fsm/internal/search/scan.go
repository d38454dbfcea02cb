package search

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// What searches and statistics share: the sequence of the runs that a caller may read, and the throttled reading of
// their events.

// readable reports whether a caller may read the run.
func readable(r read.ListedRun, may *event.Readable) bool {
	return slices.Contains(may.Threads, r.Thread) || slices.Contains(may.Runs, r.ID) ||
		slices.ContainsFunc(may.Prefixes, func(prefix string) bool {
			return strings.HasPrefix(string(r.ID), prefix) || strings.HasPrefix(string(r.Thread), prefix)
		})
}

// untilCursor returns the cursor at which a scan, which goes from the newest run to the oldest, can begin. All runs before that
// cursor started at until or later, so the scan need not pass them one by one. It is zero if until is nil.
func untilCursor(s *state.State, until *event.Time) (after stored.StreamID, err error) {
	if until != nil {
		index := s.FlushedIndex()
		err = s.ViewStored(func(v *stored.View) (err error) { after, err = stored.StartedFrom(v.Txn, *until, index); return err })
	}
	return after, err
}

// readableRuns returns the runs after a cursor that a caller may read, the newest first. It uses all of the filter
// except its tool and its times. It has one list for each grant, so the runs of others cost nearly no time.
func readableRuns(ctx context.Context, s *state.State, may *event.Readable, f *event.RunFilter, after stored.StreamID) read.RunSequence {
	var lists []read.RunSequence
	// add adds the list for one grant: a prefix of ids, a thread, or a set of runs.
	add := func(granted string, thread event.ThreadID, among map[event.RunID]event.Epoch) {
		lists = append(lists, read.ListRuns(ctx, s, event.RunQuery{
			GrantedPrefix: granted, Prefix: f.Prefix, ThreadPrefix: f.ThreadPrefix, ThreadID: thread, Status: f.Status, Agent: f.Agent, Metadata: f.Metadata,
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
		other, otherErr, more := next()
		for r, err := range a {
			// Before each run r of a, yield the runs of b that are newer. If b has r too, skip that copy. An error of b is yielded
			// at once, and ends the sequence.
			for ; err == nil && more && (otherErr != nil || bytes.Compare(other.SID[:], r.SID[:]) >= 0); other, otherErr, more = next() {
				if (otherErr != nil || other.SID != r.SID) && (!yield(other, otherErr) || otherErr != nil) {
					return
				}
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
		// The rest of b is older than all runs of a.
		for more && yield(other, otherErr) {
			other, otherErr, more = next()
		}
	}
}

// paceBytes is how many bytes of records a scan reads between two steps of its pace, at which the throttle can make it rest.
const paceBytes = 128 << 10

// feed gives the run's records to apply, beginning at an offset. Step records have their content: projections ignore it, and
// tallies take only the numbers of tokens from it.
func feed(ctx context.Context, s *state.RunRead, from event.Offset, p *pace, apply func(event.Record)) error {
	var paceErr error
	read := 0
	err := s.EachWhole(ctx, from, func(r event.Record) bool {
		apply(r)
		if read += len(r.Raw); read >= paceBytes {
			read, paceErr = 0, p.step(ctx)
		}
		return paceErr == nil
	})
	return errors.Join(err, paceErr)
}
