package stepstest

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client/steps/internal/probe"
)

// Two goroutines each look something up, and then call the step "invoice". A host finds out that these calls have no fixed order
// only if the steps overlap. In a test, they are often too quick for that. So the crash test makes a further trial, in which
// invoice#1 is slow, and the host dies when invoice#2 begins. A goroutine with a loop only waits longer.

const (
	// A slow step waits twice the time that has passed between the two steps, and slowMargin more.
	slowMargin = 100 * time.Millisecond
	// A longer delay would make the test too slow.
	longestDelay = 5 * time.Second
)

// slowStep is the point before the function of a step, at which the host waits.
type slowStep struct {
	site
	delay time.Duration
	next  site // the point before the function of the next step with that name
}

// stepsToSlowDown returns the steps whose name a later step has, if a goroutine has called one of the two. points are those of a
// trial without a crash.
func stepsToSlowDown(points []point) (found []slowStep) {
	lastByName := map[site]point{}
	for _, p := range points {
		if p.kind != probe.Before {
			continue
		}
		name := p.site
		name.step = p.step[:strings.LastIndexByte(p.step, '#')]
		last, ok := lastByName[name]
		lastByName[name] = p
		if ok && last.step != p.step && (last.inGoroutine || p.inGoroutine) {
			found = append(found, slowStep{last.site, min(2*p.at.Sub(last.at)+slowMargin, longestDelay), p.site})
		}
	}
	return found
}

// trySlowSteps returns an error if a slow step turns out to have no fixed order with the next one of its name.
func (c *crashTest) trySlowSteps() error {
	slowSteps := stepsToSlowDown(c.first.points)
	errs := make([]error, len(slowSteps))
	var trials sync.WaitGroup
	slots := make(chan struct{}, c.Concurrency)
	for i, slow := range slowSteps {
		slots <- struct{}{}
		trials.Go(func() {
			errs[i] = c.trySlow(slow)
			<-slots
		})
	}
	trials.Wait()
	return cmp.Or(errs...)
}

func (c *crashTest) trySlow(slow slowStep) error {
	t := newTrial(c, func(p point) bool { return p.site == slow.next })
	t.slow = slow
	// The delay can change the outcome of a correct agent, as by a timeout, or keep it from ending. So only one error counts.
	got, err := t.run()
	if err != nil {
		return nil
	}
	at := slices.IndexFunc(got.runs, func(r runReport) bool { return r.code == "steps_unordered" })
	if at < 0 {
		return nil
	}
	return finding("If the step %s is slow, the run fails%s.\n%s", slow.step, got.crash.after(), got.runs[at].failure)
}
