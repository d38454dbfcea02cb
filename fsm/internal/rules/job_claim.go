package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for claims, with which hosts get ready runs. The leader picks the runs, and proposes a command. The state can change
// before that command is applied. So Apply checks again that each run is ready and has a concurrency slot, and then gives its lease
// to the host.

// claimRuns gives the runs that the leader has picked to a holder.
func claimRuns(tx *transaction, c *command.ClaimRuns) (command.Result, error) {
	var runs []command.Claimed
	for _, p := range c.Picks {
		r, refusal, err := existingRun(tx, p.Run)
		if refusal == nil && err == nil {
			r, err = claimRun(tx, r, c, p)
		}
		if err != nil {
			return command.Result{}, err
		}
		if r != nil {
			runs = append(runs, viewClaimed(r))
		}
	}
	return command.Result{Claim: &command.ClaimResult{Runs: runs, Now: tx.now}}, nil
}

// claimNewRuns gives runs that this entry has created to a holder. If a creation was refused, its id can belong to an older
// run, which the holder may not be allowed to get.
func claimNewRuns(tx *transaction, c *command.ClaimNewRuns) (command.Result, error) {
	claim := command.ClaimRuns{Holder: c.Holder, Agent: c.Agent, LeaseMs: c.LeaseMs, TakeoverMs: c.TakeoverMs, Key: c.Key}
	for _, created := range c.Runs {
		r, refusal, err := existingRun(tx, created.Run)
		if err != nil {
			return command.Result{}, err
		}
		// The internal id (SID) names the entry and the position of the command that has created the run.
		if refusal == nil && r.SID == stored.NewStreamID(tx.index, created.Position) {
			claim.Picks = append(claim.Picks, command.Pick{Run: created.Run})
		}
	}
	return claimRuns(tx, &claim)
}

// claimRun returns the run with its lease, or nil if the claim does not get it.
func claimRun(tx *transaction, r *stored.Run, c *command.ClaimRuns, p command.Pick) (*stored.Run, error) {
	// A host can send its claim again, because the response was lost. If the first attempt has got the run, the lease has the
	// claim's holder and idempotency key, and is held or expired (HasSlot). The repeated claim then gets the same epoch.
	isRepeat := !r.Ended() && r.Lease.HasSlot() && r.Holder == c.Holder && r.LeaseKey() == c.Key
	if !isRepeat && !isClaimable(tx, r, c, p) {
		return nil, nil
	}
	r = writableRun(tx, r)
	if isRepeat {
		r.Lease = event.LeaseStateHeld
		leaseChanged(tx, r, withRenewal)
		return r, nil
	}
	if r.Lease == event.LeaseStateLapsed { // the lease has expired, so the previous host counts as dead
		// A strike is a death of a host that counts against this run. With too many, the run fails instead of getting a host.
		if hasTooManyStrikes := recordHostDeath(tx, r, c, p); hasTooManyStrikes {
			_, err := endByCluster(tx, r, event.StatusFailed, anyClosingSize)
			return nil, err
		}
	}
	if r.TakeoverMs == nil {
		r.TakeoverMs = new(c.TakeoverMs)
	}
	holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	leaseChanged(tx, r, withRenewal)
	return r, nil
}

// isClaimable reports whether a claim may get the run that the leader has picked for it.
func isClaimable(tx *transaction, r *stored.Run, c *command.ClaimRuns, p command.Pick) bool {
	// Since the pick, the run can have got a host or have ended, so that it no longer waits for one. Or it was cancelled.
	isOutdated := r.Epoch != p.Epoch || !r.Waits() || r.CancelRequested
	return !isOutdated && !paused(tx, r) && checkReady(tx, r, c.Agent) == nil && checkConcurrency(tx, r) == nil
}

// viewClaimed returns what a host learns about a run that it has got.
func viewClaimed(r *stored.Run) command.Claimed {
	d := r.Dispatch.OrZero()
	return command.Claimed{
		RunID: r.ID, ThreadID: r.Thread, Agent: d.Agent, Epoch: r.Epoch, Tail: r.Tail,
		TakeoverMs: stored.OrZero(r.TakeoverMs), Takeovers: d.Strikes, CallerRunID: d.Caller, Limit: d.Limit,
		RetryOf: r.RetryOf(), FirstRunID: r.First(), CreatedBy: r.Author(), CallerStatus: d.CallerStatus, Job: d.Job,
	}
}
