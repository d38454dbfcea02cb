package search

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// throttle limits the processor time of its scans together, so that writes and tails stay fast. A scan is a long pass over
// stored data, by a search request or by the indexer.
//
// A scan rests after each slice of work, so that it uses only its part of the allowed time. It never waits for another
// scan. Scans may use a quarter of the processors, and at least one. They may use less while the node applies entries.
type throttle struct {
	idle, busy float64       // the allowed number of processors, on an idle node and on one that applies entries
	applied    func() uint64 // returns the applied index
	scans      atomic.Int32
}

// The parts of the processors that requests and the indexer get on a node that applies entries.
const (
	scanShare  = 0.05
	indexShare = 0.025
)

const (
	scanSlice = 2 * time.Millisecond
	// maxSlice is the most time that one slice counts for. A slice can be longer only because the scan had to wait.
	maxSlice = 4 * scanSlice
)

func newThrottle(applied func() uint64, share float64) *throttle {
	procs := runtime.GOMAXPROCS(0)
	return &throttle{idle: float64(max(1, procs/4)), busy: share * float64(procs), applied: applied}
}

// pace is the state of one scan. A nil pace never waits.
type pace struct {
	throttle *throttle
	began    time.Time // the current slice
	applied  uint64    // at that time
}

// begin begins a scan. The caller ends it.
func (t *throttle) begin() *pace {
	t.scans.Add(1)
	return &pace{throttle: t, began: time.Now(), applied: t.applied()}
}

func (p *pace) end() {
	if p != nil {
		p.throttle.scans.Add(-1)
	}
}

// step rests if the current slice is over.
func (p *pace) step(ctx context.Context) error {
	if p == nil {
		return nil
	}
	worked := time.Since(p.began)
	if worked < scanSlice {
		return nil
	}
	allowed := p.throttle.idle
	if p.throttle.applied() != p.applied {
		allowed = p.throttle.busy
	}
	err := ctx.Err()
	// rest is the pause for each unit of work. For example, 2 scans with 0.5 allowed processors may each work a quarter of the
	// time, so each rests 3 times as long as it has worked.
	if rest := float64(p.throttle.scans.Load())/allowed - 1; rest > 0 {
		err = sleep.For(ctx, time.Duration(rest*float64(min(worked, maxSlice))))
	}
	p.began, p.applied = time.Now(), p.throttle.applied()
	return err
}
