package search

import (
	"iter"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// sieve finds the rows that can pass an [inheritedFilter]: for each wanted value, the run or one of its origins has it. It reads
// only keys of the index of labels. So the cost of a scan depends on the runs that match, and hardly on the others. It serves one
// walk through the slots, from the newest to the oldest.
type sieve []*valueOwners

// valueOwners reads the runs that have one value themselves, the newest first, as far as the walk needs them.
type valueOwners struct {
	next   func() (stored.StreamID, error, bool)
	stop   func()
	ahead  []event.SID // those that are read, and that the walk has not passed
	hashes index.Set   // of all that are read: see [originHash]
	isDone bool
}

const (
	// maxOwnersAhead limits how far the sieve reads ahead to reach the origins of a slot.
	maxOwnersAhead = 100_000
	// maxRareOwners is the number of runs up to which a value is rare.
	maxRareOwners = 4000
)

// newSieve returns a sieve for the runs after a cursor. The caller closes it.
func newSieve(s *state.State, f *inheritedFilter, after stored.StreamID) (all sieve) {
	for _, value := range f.wanted {
		owners := &valueOwners{hashes: index.NewSet(originHashes)}
		owners.next, owners.stop = iter.Pull2(read.Labelled(s, value.label, value.agent, after))
		all = append(all, owners)
	}
	return all
}

func (all sieve) close() {
	for _, owners := range all {
		owners.stop()
	}
}

// isFine reports whether one of the values is rare.
func (all sieve) isFine() (bool, error) {
	for _, owners := range all {
		if isRare, err := owners.readTo(event.SID{}, maxRareOwners); isRare || err != nil {
			return isRare, err
		}
	}
	return false, nil
}

// readTo reads all runs down to sid, unless more than limit would be ahead.
func (o *valueOwners) readTo(sid event.SID, limit int) (isReached bool, err error) {
	for !o.isDone && (len(o.ahead) == 0 || index.Compare(o.ahead[len(o.ahead)-1], sid) > 0) {
		if len(o.ahead) >= limit {
			return false, nil
		}
		owner, err, exists := o.next()
		if o.isDone = !exists; err != nil {
			return false, err
		} else if exists {
			o.ahead = append(o.ahead, event.SID(owner))
			o.hashes.Add(originHash(event.SID(owner)))
		}
	}
	return true, nil
}

// rows returns the rows of a slot that can match, or nil if there is none. find returns the row of a run. It is called only for
// runs that have a value, so that other catalogs stay closed.
func (all sieve) rows(slot *indexSlot, origins *rowOrigins, find func(event.SID) (int, bool)) (rows index.Set, err error) {
	for i, owners := range all {
		ofValue, err := owners.rows(slot, origins, find)
		if i == 0 {
			rows = ofValue
		}
		if ofValue == nil || !rows.Intersect(ofValue) {
			return nil, err
		}
	}
	return rows, nil
}

func (o *valueOwners) rows(slot *indexSlot, origins *rowOrigins, find func(event.SID) (int, bool)) (index.Set, error) {
	rows := index.NewSet(index.MaxRows)
	for {
		if _, err := o.readTo(slot.After, 1); err != nil {
			return nil, err
		}
		if len(o.ahead) == 0 || index.Compare(o.ahead[0], slot.After) <= 0 {
			break
		}
		if index.Compare(o.ahead[0], slot.Last) <= 0 {
			if row, hasRow := find(o.ahead[0]); hasRow {
				rows.Add(row)
			}
		}
		o.ahead = o.ahead[1:]
	}
	for _, row := range origins.unsettled {
		rows.Add(int(row))
	}
	if len(origins.links) == 0 {
		return rows, nil
	}
	knowsAll, err := o.readTo(origins.oldest, maxOwnersAhead)
	if err != nil {
		return nil, err
	}
	for _, link := range origins.links {
		if !knowsAll || o.hashes.Has(link.hash()) {
			rows.Add(link.row())
		}
	}
	return rows, nil
}
