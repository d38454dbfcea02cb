package skip

import (
	"context"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// This file moves the test clock, after the wait for idle runs in await_idle.go.
//
// Hosts learn of the jump in a "round": when the node begins one, the long poll of each host returns, and the host sends a new
// report. See host_reports.go.

// jump moves the time. It returns when the hosts know it, and the cluster has done what became due.
func (api *API) jump(ctx context.Context, ms int64) error {
	if ms == 0 {
		return nil
	}
	// Each host sends one report in a round, so the reports of the last round count the hosts.
	hosts := api.rounds.reportCount()
	if err := api.node.Skip(ctx, ms); err != nil {
		return err
	}
	api.rounds.begin()
	nothingIsDue := func() bool { return !api.currentActivity().due }
	if _, err := await(ctx, maxIdleWait, nothingIsDue); err != nil {
		return err
	}
	// A host whose last run has ended sends no report, so this wait is short.
	hostsKnow := func() bool { return api.rounds.reportCount() >= hosts || len(api.currentActivity().held) == 0 }
	_, err := await(ctx, longestRound, hostsKnow)
	return err
}

const pollEvery = 2 * time.Millisecond

// await reports whether a condition holds within a time.
func await(ctx context.Context, limit time.Duration, holds func() bool) (bool, error) {
	for began := time.Now(); !holds(); {
		if time.Since(began) >= limit {
			return false, nil
		}
		if err := sleep.For(ctx, pollEvery); err != nil {
			return false, err
		}
	}
	return true, nil
}
