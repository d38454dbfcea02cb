package search

import (
	"container/heap"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/stored"
)

// A page of statistics covers a period, so it must count the runs in the order of their starts. A scan finds them in the order of
// the log. The two differ only for runs with a recorded start, which is the earlier one. So such a run is put aside until the scan
// has passed that time.

// deferredRun is a run that waits for its turn. It holds neither its head nor its catalog in memory.
type deferredRun struct {
	sid      stored.StreamID
	recorded event.RecordedTimes
	slot     *indexSlot // nil: its head must be read again
	row      int32
	imported bool
}

// deferredRunBytes is about the memory of a [deferredRun], with the room that its list keeps free.
const deferredRunBytes = 96

// deferredRuns is a heap with the latest start on top.
type deferredRuns []deferredRun

func (h deferredRuns) Len() int      { return len(h) }
func (h deferredRuns) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h deferredRuns) Less(i, j int) bool {
	if a, b := h[i].recorded.StartedAt, h[j].recorded.StartedAt; a != b {
		return a > b
	}
	return index.Compare(event.SID(h[i].sid), event.SID(h[j].sid)) > 0
}

// Push and Pop only change the length. Their callers write and read the element, which so needs no memory of its own.
func (h *deferredRuns) Push(any) { *h = (*h)[:len(*h)+1] }
func (h *deferredRuns) Pop() any { *h = (*h)[:len(*h)-1]; return nil }

func (h *deferredRuns) add(r *foundRun) {
	run := deferredRun{sid: r.sid, recorded: r.recorded}
	if r.cat != nil {
		run.slot, run.row, run.imported = r.cat.slot, int32(r.row), r.isImported()
	}
	*h = append(*h, run)[:len(*h)]
	heap.Push(h, nil)
}

// byStart returns the runs of a scan in the order of their starts, the latest first.
func (c *statsRequest) byStart(runs foundSequence) foundSequence {
	return func(yield func(*foundRun, error) bool) {
		again := new(foundRun)
		yieldDeferred := func(from event.Time) bool {
			for len(c.deferred) > 0 && c.deferred[0].recorded.StartedAt >= from {
				run := c.deferred[0]
				heap.Pop(&c.deferred)
				if exists, err := c.findAgain(&run, again); (exists || err != nil) && (!yield(again, err) || err != nil) {
					return false
				}
			}
			return true
		}
		for r, err := range runs {
			if err == nil && r.startedAt < r.loggedAt {
				c.deferred.add(r)
				if err = c.reserveMemory(); err == nil {
					continue
				}
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if len(c.deferred) > 0 && !yieldDeferred(r.startedAt) || !yield(r, nil) {
				return
			}
		}
		yieldDeferred(0)
	}
}

// findAgain sets r to a run that was put aside.
func (c *statsRequest) findAgain(run *deferredRun, r *foundRun) (exists bool, err error) {
	if run.slot != nil {
		if cat := c.revisit(run.slot); cat != nil {
			r.setToRow(cat, int(run.row), run.recorded, run.imported)
			return true, nil
		}
	}
	*r = foundRun{sid: run.sid}
	if exists, err = c.readHead(r); exists {
		*r = *c.found(r.head)
	}
	return exists, err
}

// maxRevisitedBytes is enough for the catalogs of about 200,000 runs.
const maxRevisitedBytes = 64 << 20

// revisitedCatalogs are those of the runs that were put aside. Runs that were imported in any order jump between all of them, so
// the few catalogs that a scan keeps are not enough.
type revisitedCatalogs struct {
	bySlot map[*indexSlot]*scannedCatalog
	bytes  int
}

// revisit is [scan.catalogOf] for a run that was put aside.
func (c *statsRequest) revisit(slot *indexSlot) *scannedCatalog {
	kept := &c.revisited
	if cat := kept.bySlot[slot]; cat != nil {
		return cat
	}
	cat := c.catalogOf(slot)
	if cat == nil || kept.bytes >= maxRevisitedBytes {
		return cat
	}
	if kept.bySlot == nil {
		kept.bySlot = make(map[*indexSlot]*scannedCatalog)
	}
	kept.bySlot[slot] = cat
	kept.bytes += cat.RowsSize() + int(min(cat.DetailsSize(), maxDetailsBytes))
	return cat
}
