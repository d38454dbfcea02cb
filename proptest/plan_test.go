package proptest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/runlog/runlog/event"
)

// takeoverPlan lists the takeovers of one run, in order.
type takeoverPlan []plannedTakeover

type plannedTakeover struct {
	offset int // how many events of the script the earlier hosts have written
	takeoverWay
	splitSeed uint64 // chooses the deltas of a replay
}

// takeoverWay says how the new host gets the lease, and how it writes.
type takeoverWay struct {
	acquire acquireMode
	resume  resumeMode
}

type (
	acquireMode string
	resumeMode  string
)

const (
	steals acquireMode = "steal" // the old host lives, and renews its lease
	waits  acquireMode = "wait"  // the old host is silent, and its lease expires

	continues resumeMode = "continue" // it appends the next events
	replays   resumeMode = "replay"   // it sends the run from its first event, with other deltas
)

// runID names a run after its plan, for example "steal-at-3-and-replay".
func (p takeoverPlan) runID() event.RunID {
	var names []string
	for _, t := range p {
		names = append(names, fmt.Sprintf("%s-at-%d-and-%s", t.acquire, t.offset, t.resume))
	}
	return event.RunID(strings.Join(names, "-then-"))
}

// forEachPlan checks several plans at once, so that they share disk writes and waits. It returns the error of the first
// plan in the list that fails, because rapid shrinks only a failure that repeats.
func forEachPlan(plans []takeoverPlan, check func(takeoverPlan) error) error {
	for batch := range slices.Chunk(plans, plansAtOnce) {
		errs := make([]error, len(batch))
		var wg sync.WaitGroup
		for i, plan := range batch {
			wg.Go(func() { errs[i] = check(plan) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

const plansAtOnce = 40
