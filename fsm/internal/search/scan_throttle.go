package search

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// pacer limits the processor time of its scans together, so that writes and tails stay fast.
//
// A scan rests after each slice of work, so that it uses only its part of the allowed time. It never waits for another
// scan. Scans may use a quarter of the processors, and at least one. They may use less while the node applies entries.
type pacer struct {
	idle, busy float64 // the allowed number of processors
	applied    func() uint64
	scans      atomic.Int32
}

// The parts of the processors that requests and the indexer get on a node that applies entries.
const (
	scanShare  = 0.05
	indexShare = 0.025
)

const (
	scanSlice = 2 * time.Millisecond
	// maxSlice is the most that counts of a slice. It can be long because the scan had to wait.
	maxSlice = 4 * scanSlice
)

func newPacer(applied func() uint64, share float64) *pacer {
	procs := runtime.GOMAXPROCS(0)
	return &pacer{idle: float64(max(1, procs/4)), busy: share * float64(procs), applied: applied}
}

// pace is the state of one scan. A nil pace never waits.
type pace struct {
	pacer   *pacer
	began   time.Time // the current slice
	applied uint64    // at that time
}

// begin begins a scan. The caller ends it.
func (p *pacer) begin() *pace {
	p.scans.Add(1)
	return &pace{pacer: p, began: time.Now(), applied: p.applied()}
}

func (p *pace) end() {
	if p != nil {
		p.pacer.scans.Add(-1)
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
	allowed := p.pacer.idle
	if p.pacer.applied() != p.applied {
		allowed = p.pacer.busy
	}
	err := ctx.Err()
	if rest := float64(p.pacer.scans.Load())/allowed - 1; rest > 0 {
		err = sleep.For(ctx, time.Duration(rest*float64(min(worked, maxSlice))))
	}
	p.began, p.applied = time.Now(), p.pacer.applied()
	return err
}
