package skip

import (
	"sync"

	"github.com/runlog/runlog/event"
)

// lease is a run on one host.
type lease struct {
	run   event.RunID
	epoch event.Epoch
}

// rounds collects the reports in which hosts say which of their runs only wait. The test clock may jump forward only when
// all runs do.
//
// To get fresh reports, the node begins a new round. That ends the open requests of the hosts, and they report again with
// the new round's number. A report counts only in the round that it names, so it is never older than the start of that round.
type rounds struct {
	mu      sync.Mutex
	number  int64
	over    chan struct{} // closed when the next round begins
	reports int
	used    bool // a host has reported in any round
	waiting map[lease]bool
}

func newRounds() *rounds {
	return &rounds{number: 1, over: make(chan struct{}), waiting: make(map[lease]bool)}
}

func (r *rounds) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.over)
	r.number, r.over, r.reports = r.number+1, make(chan struct{}), 0
	clear(r.waiting)
}

func (r *rounds) current() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.number
}

// report takes the report of a host. The channel is closed when that round is over.
func (r *rounds) report(round int64, waiting []lease) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.used = true
	if round != r.number {
		over := make(chan struct{})
		close(over)
		return over
	}
	r.reports++
	for _, l := range waiting {
		r.waiting[l] = true
	}
	return r.over
}

// reportCount returns the number of reports in this round.
func (r *rounds) reportCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reports
}

// haveHosts reports whether any host takes part in the rounds. A program with plain HTTP requests does not.
func (r *rounds) haveHosts() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used
}

// waits reports whether a run only waits, according to this round.
func (r *rounds) waits(l lease) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting[l]
}
