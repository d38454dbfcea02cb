package lease

import (
	"math"
	"time"
)

// A run fails if it has no live lease for the length of its takeover window. This file pauses the window while the run has a good
// reason to wait: a host for it is alive but busy, its concurrency limit is full, or the settings of its agent keep it waiting.
//
// Say a window of 60 s reaches its deadline while the run's limit is full. Only now does the Lessor look for a pause. It "parks" the
// run there, where it costs nothing. At 100 s, a slot becomes free, and the pause ends. The window begins again, and ends at 160 s.

// Special values of windowPause.until.
const (
	neverBegun = time.Duration(math.MinInt64 / 2)
	forever    = time.Duration(math.MaxInt64 / 2) // the pause still lasts
)

// windowPause is a time in which the takeover windows of some runs do not count.
type windowPause struct {
	until    time.Duration           // the end of the pause
	parked   map[*leaseItem]struct{} // the runs that wait for the end of the pause
	shortest time.Duration           // the shortest window of the parked runs
}

// windowPauses begins and ends pauses, and resumes the parked runs. It also has the live hosts, because the time for which a host
// is alive is such a pause (live_hosts.go).
type windowPauses struct {
	now    func() time.Duration
	ending map[*windowPause]struct{} // what expire checks: pauses with a known end, or ended ones with parked runs
	liveHosts
}

func newWindowPauses(now func() time.Duration) *windowPauses {
	return &windowPauses{
		now: now, ending: make(map[*windowPause]struct{}),
		groups: make(map[claimTarget][]*presence), holders: make(map[host]*presence), sweepAt: minSweep,
	}
}

// pauseWhile begins a pause if the reason holds, and otherwise ends it now.
func (ps *windowPauses) pauseWhile(pause *windowPause, reasonHolds bool) {
	if reasonHolds {
		ps.begin(pause)
	} else {
		ps.endAfter(pause, 0)
	}
}

// begin begins a pause without a known end.
func (ps *windowPauses) begin(pause *windowPause) {
	pause.until = forever
	delete(ps.ending, pause)
}

// endAfter gives a pause its end, unless it has one already.
func (ps *windowPauses) endAfter(pause *windowPause, remaining time.Duration) {
	if pause.until != forever {
		return
	}
	pause.until = ps.now() + remaining
	if remaining > 0 || len(pause.parked) > 0 {
		ps.ending[pause] = struct{}{}
	}
}

// park lets a run wait for the end of a pause. window is the length of its takeover window.
func (ps *windowPauses) park(it *leaseItem, pause *windowPause, window time.Duration) {
	if len(pause.parked) == 0 {
		pause.parked, pause.shortest = make(map[*leaseItem]struct{}), window
	}
	pause.parked[it], pause.shortest, it.parked = struct{}{}, min(pause.shortest, window), pause
}

func (ps *windowPauses) unpark(it *leaseItem) {
	if it.parked != nil {
		delete(it.parked.parked, it)
		it.parked = nil
	}
}

// expire calls resume with the parked runs whose windows can be over at that time.
func (ps *windowPauses) expire(now time.Duration, resume func(*leaseItem)) {
	for pause := range ps.ending {
		pauseLasts := now < pause.until
		allWindowsLast := len(pause.parked) > 0 && now < pause.until+pause.shortest
		if pauseLasts || allWindowsLast {
			continue
		}
		delete(ps.ending, pause)
		for it := range pause.parked {
			it.parked = nil
			resume(it)
		}
		pause.parked = nil
	}
}
