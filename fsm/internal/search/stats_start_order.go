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
func (sc *scan) findAgain(run *deferredRun, r *foundRun) (exists bool, err error) {
	if run.slot != nil {
		if cat := sc.catalogOf(run.slot); cat != nil {
			r.setToRow(cat, int(run.row), run.recorded, run.imported)
			return true, nil
		}
	}
	*r = foundRun{sid: run.sid}
	if exists, err = sc.readHead(r); exists {
		*r = *sc.found(r.head)
	}
	return exists, err
}
