package queues

import (
	"context"
	"fmt"
	"net/http"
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
}

// userTime is what the clocks of all users show. It is behind every node, so the cluster converts each start time: the run waits
// for as long after its creation as its start time is after userTime.
const userTime event.Time = 900_000_000_000

// userClock sends userTime as the caller's clock.
type userClock struct{ http.RoundTripper }

func (c userClock) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Runlog-Now") != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Runlog-Now", fmt.Sprint(int64(userTime)))
	}
	return c.RoundTripper.RoundTrip(r)
}

func (u *user) play(ctx context.Context) {
	for n := 0; u.rest(ctx, 2*u.pause); n++ {
		if run, ok := u.recentRun(); ok && u.oneIn(8) {
			_, _ = u.c.Cancel(ctx, run.RunID, "", u.upTo(lease)) // the changes show the outcome
			continue
		}
		run := u.plan(event.RunID(fmt.Sprint(u.prefix, n)))
		u.p.note(func() { u.p.plans[run.RunID] = run })
		if _, err := u.c.CreateRun(ctx, run); err == nil {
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
	if u.oneIn(5) {
		run.StartAt = userTime + event.Time(u.upTo(2*window).Milliseconds())
	}
	if u.oneIn(2) {
		run.Limit = &event.Limit{Key: "key", Max: 1 + u.rnd.IntN(2)}
	}
	return run
}
