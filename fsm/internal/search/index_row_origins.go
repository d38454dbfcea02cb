package search

import (
	"encoding/binary"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The origins of a run are all runs from which it can inherit a value: the first run of its work, its caller, and their origins.
// Each slot keeps them in memory for its rows, so that a [sieve] needs no head to rule a row out.

// rowOrigins has the origins of the rows of a catalog.
type rowOrigins struct {
	links     []originLink
	oldest    event.SID // of all origins; zero if there is none
	unsettled []uint16  // the rows whose origins are not all in links
}

// originLink is a row and the hash of one of its origins. Together they have 32 bits.
type originLink uint32

const originHashes = 1 << 32 / index.MaxRows

func (l originLink) row() int  { return int(l % index.MaxRows) }
func (l originLink) hash() int { return int(l / index.MaxRows) }

// originHash returns a number below originHashes.
func originHash(sid event.SID) int {
	const golden = 0x9e3779b97f4a7c15
	mixed := (binary.BigEndian.Uint64(sid[:8])*golden + binary.BigEndian.Uint64(sid[8:])) * golden
	return int(mixed >> 32 / index.MaxRows)
}

func (all *rowOrigins) add(row int, run *runOrigins) {
	if run.isUnsettled {
		all.unsettled = append(all.unsettled, uint16(row))
		return
	}
	for _, sid := range run.sids {
		all.links = append(all.links, originLink(originHash(sid))*index.MaxRows+originLink(row))
		if all.oldest == (event.SID{}) || index.Compare(sid, all.oldest) < 0 {
			all.oldest = sid
		}
	}
}

// runOrigins is a run with its origins.
type runOrigins struct {
	sid  event.SID
	sids []event.SID
	// isUnsettled says that sids can lack some: they are too many, or newer than the run, or can still change.
	isUnsettled bool
}

// maxOrigins limits the memory for a row.
const maxOrigins = 16

// originFinder finds the origins of the runs of one slot. Most of these are earlier runs of that slot.
type originFinder struct {
	state *state.State
	known map[origin]*runOrigins // nil for a run that does not exist
}

func newOriginFinder(s *state.State) *originFinder {
	return &originFinder{s, make(map[origin]*runOrigins)}
}

func (f *originFinder) of(r *stored.Run) (*runOrigins, error) {
	// An open run in a child's thread can still join the call, with its last event.
	run := &runOrigins{sid: event.SID(r.SID), isUnsettled: !r.Ended() && childrun.IsCallThread(r.Thread)}
	f.known[origin{r.ID, r.Thread}] = run
	for o := range originsOf(r) {
		direct, err := f.find(o)
		if err != nil {
			return nil, err
		}
		if direct != nil {
			run.add(direct)
		}
	}
	return run, nil
}

func (f *originFinder) find(o origin) (*runOrigins, error) {
	if run, isKnown := f.known[o]; isKnown {
		return run, nil
	}
	head, err := read.ListedByID(f.state, o.run)
	if head.Run == nil || head.Thread != o.thread {
		f.known[o] = nil
		return nil, err
	}
	return f.of(head.Run)
}

func (run *runOrigins) add(direct *runOrigins) {
	run.sids = append(append(run.sids, direct.sid), direct.sids...)
	slices.SortFunc(run.sids, index.Compare)
	run.sids = slices.Compact(run.sids)
	if run.isUnsettled || direct.isUnsettled || len(run.sids) > maxOrigins || index.Compare(direct.sid, run.sid) >= 0 {
		run.sids, run.isUnsettled = nil, true
	}
}
