package skip

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/sleep"
)

// quietNode has runs that never change.
type quietNode struct {
	Node
	views []command.LeaseView
}

func (n quietNode) Leases() ([]command.LeaseView, []error)      { return n.views, nil }
func (quietNode) Clock() command.Clock                          { return command.Clock{} }
func (quietNode) HasOverdueTimeout() bool                       { return false }
func (quietNode) DueSchedules(int) ([]command.Command, []error) { return nil, nil }

func TestHowLongASkipWaits(t *testing.T) {
	t.Parallel()
	held, ready := command.LeaseView{Run: "held", State: event.LeaseStateHeld}, command.LeaseView{Run: "ready"}
	ready.Offer.Order = 1
	for name, c := range map[string]struct {
		views      []command.LeaseView
		step, want time.Duration
		working    int
	}{
		"a slow step":          {[]command.LeaseView{held}, 8 * time.Second, 8 * time.Second, 0},
		"an endless step":      {[]command.LeaseView{held}, time.Hour, maxIdleWait, 1},
		"a run without a host": {[]command.LeaseView{held, ready}, 0, maxWaitWithHost, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			api, began := New(quietNode{views: c.views}, nil), time.Now()
			ctx, stop := context.WithCancel(t.Context())
			var host sync.WaitGroup
			defer host.Wait()
			defer stop()
			api.rounds.report(0, nil)
			host.Go(func() {
				for pause := c.step; sleep.For(ctx, pause) == nil; pause = time.Millisecond {
					api.rounds.report(api.rounds.current(), []lease{{run: held.Run}})
				}
			})
			working, err := api.awaitIdle(ctx)
			if took := time.Since(began).Truncate(time.Second); err != nil || took != c.want || len(working) != c.working {
				t.Errorf("%s: %v work after %v, want %d after %v: %v", name, working, took, c.working, c.want, err)
			}
		})
	}
}
