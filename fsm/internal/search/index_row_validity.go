package search

import (
	"cmp"
	"context"
	"encoding/binary"
	"math/bits"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// How the index and the state fit together. A slot of the index is a range of stream ids, and its catalog is a file with a row for
// each ended run. The index is never trusted about which runs exist. A row is valid only if the state has an ended run with its
// stream id and its hash of records.
//
// Apply never reads the index. It only counts a change in the slot of each run that is created, ends, is patched or is deleted.

// rowValidityOf compares the catalog of a slot with the state. It reads the heads of the runs only after a change. pace throttles
// that scan.
func rowValidityOf(ctx context.Context, s *state.State, slot *indexSlot, cat *index.Catalog, pace *pace) (*rowValidity, error) {
	changes := slot.Changes()
	if validity := knownValidity(slot); validity != nil {
		return validity, nil
	}
	// All rows begin as dead. Each run that the state has makes its row live.
	validity := &rowValidity{changes: changes, live: index.NewSet(cat.Len()), imported: index.NewSet(cat.Len()), dead: cat.Len()}
	origins := newOriginFinder(s)
	for r, err := range runsBetween(ctx, s, slot.After, slot.Last) {
		if err == nil {
			err = pace.step(ctx)
		}
		var ofRun *runOrigins
		if err == nil {
			ofRun, err = origins.of(r.Run)
		}
		if err != nil {
			return nil, err
		}
		validity.firstLoggedAt = cmp.Or(validity.firstLoggedAt, r.StartedAt)
		// A run without a valid row is unindexed. Those that have ended are counted, too.
		if row, ok := findRow(cat, r.Run); ok {
			addRow(validity, cat, row, r.Run)
			validity.origins.add(row, ofRun)
		} else if validity.unindexed = append(validity.unindexed, r.SID); r.Ended() {
			validity.unindexedEnded++
		}
	}
	slot.Notes.rowValidity.Store(validity)
	slot.Notes.rows.Store(int64(cat.Len() - validity.dead))
	return validity, nil
}

// knownValidity returns the result of the last comparison, or nil if the slot has changed since.
func knownValidity(slot *indexSlot) *rowValidity {
	if validity := slot.Notes.rowValidity.Load(); validity != nil && validity.changes == slot.Changes() {
		return validity
	}
	return nil
}

// addRow marks the row of r as live. It also records whether r was imported, its recorded times, and whether the catalog has its
// words (Listed).
func addRow(validity *rowValidity, cat *index.Catalog, row int, r *stored.Run) {
	validity.live.Add(row)
	validity.dead--
	if _, imported := imports.SourceOf(r.Metadata); imported {
		validity.imported.Add(row)
	}
	if !r.Recorded.IsZero() {
		if validity.recorded == nil {
			validity.recorded = make([]event.RecordedTimes, cat.Len())
		}
		validity.recorded[row] = r.Recorded
	}
	if cat.Row(row).Listing == index.Listed {
		validity.listed++
	}
}

// runsBetween returns the runs of a range of stream ids, the oldest first.
func runsBetween(ctx context.Context, s *state.State, after, last event.SID) read.RunSequence {
	return func(yield func(read.ListedRun, error) bool) {
		for r, err := range read.ListRuns(ctx, s, event.RunQuery{Ascending: true}, stored.StreamID(after), nil) {
			if err == nil && index.Compare(event.SID(r.SID), last) > 0 || !yield(r, err) {
				return
			}
		}
	}
}

// findRow returns the row of a run, if the catalog has one that is valid.
func findRow(cat *index.Catalog, r *stored.Run) (int, bool) {
	row, ok := cat.Find(event.SID(r.SID))
	return row, ok && r.Ended() && cat.Row(row).Chain == r.Chain && cat.Row(row).IDHash == read.IDHash(r.ID)
}

// nextSID and previousSID return the neighbours of a stream id, which they treat as a 128-bit number that wraps around. So the
// zero id and [index.End] are neighbours. Adding all ones subtracts 1.
func nextSID(sid event.SID) event.SID     { return addToSID(sid, 0, 1) }
func previousSID(sid event.SID) event.SID { return addToSID(sid, ^uint64(0), ^uint64(0)) }

func addToSID(sid event.SID, high, low uint64) event.SID {
	low, carry := bits.Add64(binary.BigEndian.Uint64(sid[8:]), low, 0)
	binary.BigEndian.PutUint64(sid[:], binary.BigEndian.Uint64(sid[:])+high+carry)
	binary.BigEndian.PutUint64(sid[8:], low)
	return sid
}
