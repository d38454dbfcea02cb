package fsm

import (
	"context"
	"runtime"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// pacer limits the processor time of all scans together, so that writes and tails stay fast.
//
// A scan works only while it has a turn, and passes the turn on after each slice of time. There is one turn for every
// four processors. If the node has applied entries in the meantime, the scan keeps the turn unused for a while. So
// scans get a tenth of the processors on a node that is busy with writes.
type pacer struct {
	turns   chan struct{} // one element for each scan that has a turn
	rest    float64       // on a busy node, the length of a rest divided by the length of the work before it
	applied *waitIndex
}

const (
	scanSlice = 2 * time.Millisecond
	busyShare = 0.1
	maxRest   = 50 * time.Millisecond // a slice can be long because the scan itself had to wait
)

func newPacer(applied *waitIndex) *pacer {
	procs := runtime.GOMAXPROCS(0)
	turns := max(1, procs/4)
	return &pacer{turns: make(chan struct{}, turns), rest: float64(turns)/(busyShare*float64(procs)) - 1, applied: applied}
}

// pace is the state of one scan. A nil pace never waits.
type pace struct {
	pacer   *pacer
	hasTurn bool
	began   time.Time // the current slice
	applied uint64    // at the end of the slice before
}

// begin waits for the first turn. The caller ends the pace, also after an error.
func (p *pacer) begin(ctx context.Context) (*pace, error) {
	own := &pace{pacer: p, applied: p.applied.get()}
	return own, own.takeTurn(ctx)
}

func (p *pace) takeTurn(ctx context.Context) error {
	select {
	case p.pacer.turns <- struct{}{}:
		p.hasTurn, p.began = true, time.Now()
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end gives the turn back.
func (p *pace) end() {
	if p.hasTurn {
		p.hasTurn = false
		<-p.pacer.turns
	}
}

// step waits for the next turn if the current slice is over.
func (p *pace) step(ctx context.Context) error {
	if p == nil {
		return nil
	}
	worked := time.Since(p.began)
	if worked < scanSlice {
		return nil
	}
	if applied := p.pacer.applied.get(); applied != p.applied {
		p.applied = applied
		if err := sleep.For(ctx, min(time.Duration(float64(worked)*p.pacer.rest), maxRest)); err != nil {
			return err
		}
	}
	p.end()
	return p.takeTurn(ctx)
}
