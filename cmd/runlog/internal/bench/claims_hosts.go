package bench

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// claimingHosts simulates the hosts of `runlog bench claims` and `runlog bench queue`. They send their requests to one node.
type claimingHosts struct {
	client *client.Client
	prefix string // of the threads that they claim
}

func newClaimingHosts(addr string) (claimingHosts, error) {
	cl, err := client.New(client.Config{Servers: []string{"http://" + addr}, RetryFor: setupTimeout})
	return claimingHosts{client: cl}, err
}

// claim waits for one run.
func (h claimingHosts) claim(ctx context.Context, holder event.HolderID) (client.ClaimedRun, error) {
	for {
		runs, err := h.client.Claim(ctx, client.Claim{Holder: holder, Prefix: h.prefix, Max: 1, Wait: setupTimeout})
		if err != nil {
			return client.ClaimedRun{}, err
		}
		if len(runs) > 0 {
			return runs[0], nil
		}
	}
}

func (h claimingHosts) finish(ctx context.Context, run client.ClaimedRun) error {
	end := fmt.Appendf(nil, `{"type":"RUN_FINISHED","threadId":%q,"runId":%q}`, run.ThreadID, run.RunID)
	_, err := h.client.Append(ctx, event.Batch{Run: run.RunID, Epoch: &run.Epoch, Events: []event.Event{{Raw: end}}})
	return err
}

// idlePause is the time before each measured request of an idle host. Its claim reaches the leader meanwhile.
const idlePause = 10 * time.Millisecond

// starts creates and finishes n runs, one after the other, and returns two medians. start is the time from the request that
// creates a run until an idle host has it. oneAppend is the time of that host's append which finishes the run.
func (h claimingHosts) starts(ctx context.Context, n int) (start, oneAppend time.Duration, err error) {
	starts, appends := make([]time.Duration, n), make([]time.Duration, n)
	for i := range n {
		var run client.ClaimedRun
		if run, starts[i], err = h.start(ctx); err != nil {
			return 0, 0, err
		}
		sleep.For(ctx, idlePause)
		began := time.Now()
		if err := h.finish(ctx, run); err != nil {
			return 0, 0, err
		}
		appends[i] = time.Since(began)
	}
	start, _ = load.Quantiles(starts)
	oneAppend, _ = load.Quantiles(appends)
	return start, oneAppend, nil
}

// start lets a host wait for a run, and then creates one. It returns the run, and how long it took to reach the host.
func (h claimingHosts) start(ctx context.Context) (client.ClaimedRun, time.Duration, error) {
	var user sync.WaitGroup
	var began time.Time
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	user.Go(func() {
		sleep.For(ctx, idlePause)
		began = time.Now()
		if _, err := h.client.CreateRun(ctx, client.NewRun{Input: []byte(benchInput)}); err != nil {
			fail(err)
		}
	})
	run, err := h.claim(ctx, "idle")
	arrived := time.Now()
	user.Wait()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return run, arrived.Sub(began), err
}

// createRuns creates n runs that these hosts can get. They wait for a day.
func (h claimingHosts) createRuns(ctx context.Context, n int) error {
	for i := range n {
		run := client.NewRun{ThreadID: event.ThreadID(fmt.Sprint(h.prefix, "own-", i)), Input: []byte(benchInput), TakeoverMs: new(int64(86_400_000))}
		if _, err := h.client.CreateRun(ctx, run); err != nil {
			return err
		}
	}
	return nil
}

// claimsPerSecond lets each of n hosts claim a run and release it, again and again.
func (h claimingHosts) claimsPerSecond(ctx context.Context, n int, d time.Duration) (float64, error) {
	ops := make([]load.Op, n)
	for i := range ops {
		ops[i] = func() error {
			run, err := h.claim(ctx, event.HolderID(fmt.Sprint("host-", i)))
			if err != nil {
				return err
			}
			return h.client.Release(ctx, run.RunID, run.Epoch, nil)
		}
	}
	result := load.Run(ctx, ops, d)
	return result.PerSecond, firstError(result)
}
