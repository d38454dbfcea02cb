package queues

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// tenants use the same keys of limits.
var tenants = []string{runPrefix + "a/", runPrefix + "b/"}

// user creates and cancels runs.
type user struct {
	actor
	prefix string // of its runs
	pause  time.Duration
	now    event.Time // of its last run; the clock of the log can be wrong
}

func (u *user) play(ctx context.Context) {
	for n := 0; u.rest(ctx, 2*u.pause); n++ {
		if run, ok := u.recentRun(); ok && u.oneIn(8) {
			_, _ = u.c.Cancel(ctx, run.RunID, "", u.upTo(lease)) // the changes show the outcome
			continue
		}
		run := u.plan(event.RunID(fmt.Sprint(u.prefix, n)))
		u.p.note(func() { u.p.plans[run.RunID] = run })
		if created, err := u.c.CreateRun(ctx, run); err == nil {
			u.now = created.StartedAt
			u.p.note(func() { u.p.acked = append(u.p.acked, run.RunID) })
		}
	}
}

func (u *user) plan(id event.RunID) client.NewRun {
	tenant := tenants[u.rnd.IntN(len(tenants))]
	run := client.NewRun{RunID: id, ThreadID: event.ThreadID(tenant + string(id)), TakeoverMs: new(window.Milliseconds())}
	if u.oneIn(12) {
		run.Agent = absent
		return run
	}
	if u.oneIn(2) {
		run.ThreadID = event.ThreadID(fmt.Sprint(tenant, u.rnd.IntN(2)))
		run.OnBusy = []string{"enqueue", "enqueue", "enqueue", "enqueue", "interrupt", "allow"}[u.rnd.IntN(6)]
	}
	if u.oneIn(4) {
		run.Agent = late
	}
	if u.oneIn(4) {
		run.TakeoverMs = nil
	}
	if u.oneIn(5) && u.now > 0 {
		run.StartAt = u.now + event.Time(u.upTo(2*window).Milliseconds())
	}
	if u.oneIn(2) {
		run.Limit = &event.Limit{Key: "key", Max: 1 + u.rnd.IntN(2)}
	}
	return run
}
