package rules

import (
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for claims, with which hosts get ready runs. The leader picks the runs, and proposes a command. The state can change
// before that command is applied. So Apply checks again that each run is ready and has a concurrency slot, and then gives its lease
// to the host. This file also announces in the change feed when a run becomes ready.
//
// A run's dispatch is what the cluster stores to decide which host gets the run, and when. In stored names, "Place" means a
// concurrency slot. "The active overlay's copy" of a run is the writable copy from [writableRun]. Two things limit concurrency:
// a run's own limit, which it shares with the runs that have the same key, and the concurrency of its agent. A host can "yield"
// the slot of a run, which means that it keeps the lease and lets another run use the slot for a time.

// claimRuns gives the runs that the leader has picked to a holder.
func claimRuns(tx *transaction, c *event.ClaimRuns) (event.Result, error) {
	var runs []event.Claimed
	for _, p := range c.Picks {
		r, refusal, err := existingRun(tx, p.Run)
		if refusal == nil && err == nil {
			r, err = claimRun(tx, r, c, p)
		}
		if err != nil {
			return event.Result{}, err
		}
		if r != nil {
			d := r.Dispatch.OrZero()
			// Takeovers has only the deaths of hosts that count against this run: see [recordHostDeath].
			runs = append(runs, event.Claimed{
				RunID: r.ID, ThreadID: r.Thread, Agent: d.Agent, Epoch: r.Epoch, Tail: r.Tail,
				TakeoverMs: stored.OrZero(r.TakeoverMs), Takeovers: d.Strikes, CallerRunID: d.Caller, Limit: d.Limit,
				RetryOf: r.RetryOf(), FirstRunID: r.First(), CreatedBy: r.Author(), CallerStatus: d.CallerStatus, Job: d.Job,
			})
		}
	}
	return event.Result{Claim: &event.ClaimResult{Runs: runs, Now: tx.now}}, nil
}

// claimNewRuns gives runs that this entry has created to a holder. If a creation was refused, its id can belong to an older
// run, which the holder may not be allowed to get.
func claimNewRuns(tx *transaction, c *event.ClaimNewRuns) (event.Result, error) {
	claim := event.ClaimRuns{Holder: c.Holder, Agent: c.Agent, LeaseMs: c.LeaseMs, TakeoverMs: c.TakeoverMs, Key: c.Key}
	for _, created := range c.Runs {
		r, refusal, err := existingRun(tx, created.Run)
		if err != nil {
			return event.Result{}, err
		}
		// The internal id (SID) names the entry and the position of the command that has created the run.
		if refusal == nil && r.SID == stored.NewStreamID(tx.index, created.Position) {
			claim.Picks = append(claim.Picks, event.Pick{Run: created.Run})
		}
	}
	return claimRuns(tx, &claim)
}

// claimRun returns the run with its lease, or nil if the claim does not get it.
func claimRun(tx *transaction, r *stored.Run, c *event.ClaimRuns, p event.Pick) (*stored.Run, error) {
	// A host can send its claim again, because the response was lost. If the first attempt has got the run, the lease has the
	// claim's holder and idempotency key, and is held or expired (Placed). The repeated claim then gets the same epoch.
	isRepeat := !r.Ended() && r.Lease.Placed() && r.Holder == c.Holder && r.LeaseKey() == c.Key
	if !isRepeat && !isClaimable(tx, r, c, p) {
		return nil, nil
	}
	r = writableRun(tx, r)
	if isRepeat {
		r.Lease = event.LeaseStateHeld
		leaseChanged(tx, r, true) // true: the lease's time begins again
		return r, nil
	}
	if r.Lease == event.LeaseStateLapsed {
		if hasTooManyStrikes := recordHostDeath(tx, r, c, p); hasTooManyStrikes {
			_, err := endByCluster(tx, r, event.StatusFailed, math.MaxUint64) // no limit on the size of the closing events
			return nil, err
		}
	}
	if r.TakeoverMs == nil {
		r.TakeoverMs = new(c.TakeoverMs)
	}
	holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	leaseChanged(tx, r, true)
	return r, nil
}

// isClaimable reports whether a claim may get the run that the leader has picked for it.
func isClaimable(tx *transaction, r *stored.Run, c *event.ClaimRuns, p event.Pick) bool {
	// Since the pick, the run can have got a host or have ended, so that it no longer waits for one. Or it was cancelled.
	isOutdated := r.Epoch != p.Epoch || !r.Waits() || r.CancelRequested
	return !isOutdated && !paused(tx, r) && checkReady(tx, r, c.Agent) == nil && checkConcurrency(tx, r) == nil
}

// recordHostDeath is for a run whose lease has expired, so that its previous host counts as dead. The run may have crashed it.
// A run is suspect until it makes progress again. p.Company is the number of runs on that host that are equally suspect,
// including this one. If the run was alone, the death counts against it as a "strike". After too many strikes the run must fail.
func recordHostDeath(tx *transaction, r *stored.Run, c *event.ClaimRuns, p event.Pick) (hasTooManyStrikes bool) {
	d := r.Dispatch.OrZero()
	d.TakenOver, d.Suspicion = true, d.AfterDeath(p.Company)
	// From LevelEndings on, Apply also counts deaths that are less than an hour apart, even with progress between them. That
	// finds a run that finishes a few steps on each host, and then crashes it.
	if tx.level >= event.LevelEndings {
		d.Suspicion = d.AfterTakeover(p.Company, c.MaxTakeovers, tx.now)
	}
	r.SetDispatch(d)
	return d.Strikes > c.MaxTakeovers
}

// checkReady refuses to give a run to a host for that agent, if the run is for another one or still waits.
func checkReady(tx *transaction, r *stored.Run, agent event.AgentName) event.Refusal {
	if refusal := checkWaiting(r); refusal != nil {
		return refusal
	}
	switch d := r.Dispatch; {
	case agent != r.Agent():
		return &event.NotReady{Agent: r.Agent()}
	case d.Limited() && !hasFreeSlot(tx, r):
		return &event.NotReady{Wait: &event.Wait{For: event.WaitLimit}, Agent: d.Agent}
	}
	return nil
}

// checkConcurrency refuses to give a host to an open run if its agent has no slot for it. The leader has checked this, but the
// command of a claim can arrive after an election, and a host can acquire a run without a claim.
func checkConcurrency(tx *transaction, r *stored.Run) event.Refusal {
	if tx.state.OpenRuns.Admits(r, tx.state.Agents.Load()) {
		return nil
	}
	return &event.NotReady{Wait: &event.Wait{For: event.WaitLimit}, Agent: r.Agent()}
}

// hasFreeSlot reports whether the concurrency limit of a run allows it to get a new host. A run always needs a slot for that, even
// if it had yielded its slot under the previous host.
func hasFreeSlot(tx *transaction, r *stored.Run) bool {
	switch d, open := r.Dispatch, &tx.state.OpenRuns; {
	// The run has no slot now: it has no lease, or its lease has expired while it had no slot. So its limit must have a free one.
	case !d.PlacedWith(r.Lease):
		return !open.Reached(r.Thread, d.Limit)
	// A host steals the run from a holder that has yielded the slot, or waits to get it back. PlaceWith returns the state of the
	// slot. The new host gets the run only if the run could take its slot back at once.
	case d.PlaceWith(r.Lease) != event.PlaceTaken && tx.level >= event.LevelEndings:
		return open.PlaceAfterYield(r) == event.PlaceTaken
	}
	// The new host gets the slot of the previous one.
	return true
}

// leaveSlot is called when a lease has expired. If the run had given up its concurrency slot, it does not get one back
// because its host died. r must be the active overlay's copy.
func leaveSlot(tx *transaction, r *stored.Run) error {
	was := r.Dispatch.OrZero().Place
	if was == event.PlaceTaken || tx.level < event.LevelEndings {
		return nil
	}
	r.ChangeDispatch(func(d *event.Dispatch) { d.Place = event.PlaceLeft })
	// Change always runs, and updates the counts of used slots. If the run was waiting to get its slot back (PlaceWanted), the
	// next free slot was reserved for it. Only then is there a slot to pass on.
	if tx.state.OpenRuns.Change(r); was != event.PlaceWanted {
		return nil
	}
	return passSlotOn(tx, r)
}

// checkWaiting refuses to work on a run that waits for its thread, a time, a message or a call. [event.Dispatch.Deferred]
// reports all these waits.
func checkWaiting(r *stored.Run) event.Refusal {
	if !r.Dispatch.Deferred() {
		return nil
	}
	return &event.NotReady{Wait: new(r.Dispatch.Wait()), Agent: r.Dispatch.Agent}
}

// startRun ends the wait of a run whose time has come.
func startRun(tx *transaction, c *event.StartRun) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	// The verdict is outdated if the run is gone or has ended, waits for no time (Until is 0), or waits for a later time.
	if refusal != nil || err != nil || r.Ended() || r.Dispatch.OrZero().Await.Until == 0 || r.Dispatch.Await.Until > tx.now {
		return refuse(event.ErrStaleVerdict), err
	}
	shortenWait(tx, r, event.Await{})
	return event.Result{}, nil
}

// advanceDispatch stores the dispatch d, in which the run has one reason less to wait. If the run is ready now, it announces that.
// r must be the active overlay's copy.
func advanceDispatch(tx *transaction, r *stored.Run, d event.Dispatch) {
	r.SetDispatch(d)
	r.UpdatedAt = tx.now
	leaseChanged(tx, r, false) // false: no lease is renewed
	if checkReady(tx, r, d.Agent) == nil && !paused(tx, r) {
		announceReady(tx, r)
	}
}

// announceReady reports in the change feed that a run has become ready. Hosts that are older than claims follow only the
// change "released", and know no names of agents. So a run without an agent gets that change, too.
func announceReady(tx *transaction, r *stored.Run) {
	tx.announce(event.ChangeReady, r)
	if r.Agent() == "" {
		tx.announce(event.ChangeReleased, r)
	}
}

// passSlotOn is called after a run has ended, was released, or has yielded its slot. If the run had a concurrency limit, a slot is
// free now. Any run that waits for this limit could take it. Only one of them is announced as ready, because there can be very many.
func passSlotOn(tx *transaction, r *stored.Run) error {
	// A run without a limit has no slot. Nor has one that ended while it still waited (Deferred), or before its turn in its
	// thread (Unheard).
	if !r.Dispatch.Limited() || r.Ended() && (r.Dispatch.Deferred() || r.Dispatch.Unheard()) {
		return nil
	}
	// Free slots go to the oldest waiting runs. With three free slots, for example, the two oldest could start before this slot
	// became free. So the run to announce is the third: the last one that fits.
	fits := tx.state.OpenRuns.LastFitting(r.Dispatch.Limit.In(r.Thread))
	if fits == nil || fits.SID == r.SID {
		return nil
	}
	next, err := tx.state.RunOf(fits.SID)
	if err == nil && !paused(tx, next) {
		announceReady(tx, next)
	}
	return err
}

// updateDispatchAfterEvents updates a run's dispatch after events were added, beginning at offset first. r must be the
// active overlay's copy.
func updateDispatchAfterEvents(tx *transaction, r *stored.Run, first event.Offset, events []event.Event) {
	switch d := r.Dispatch; {
	// A host has acquired the empty run after its creation, and now writes the first event. CreateEpoch is 0 if the creation gave
	// no lease. No claim may get such a run.
	case first == 0 && r.Epoch > 0 && r.CreateEpoch == 0 && tx.level >= event.LevelClaims:
		markHosted(tx, r)
	// The run had only its RUN_STARTED, so claims could get it. Now a writer without a lease continues it. The lessor, which
	// assigns runs on the leader, must stop offering it.
	case first == 1 && !concernsLessor(r):
		tx.notifyLessor(r, false) // the run was offered until now
	// The run was taken over after its host died. Its events matter in two cases. If the run is still suspect (Deaths), they can be
	// the progress that clears it. And until a step was seen, they show whether the agent uses steps, which decides what counts
	// as progress.
	case d != nil && d.TakenOver && (d.Deaths > 0 || !d.HasSteps):
		if after := afterEvents(tx, d, events); after != *d {
			r.SetDispatch(after)
			runChanged(tx, r)
		}
	}
}

// afterEvents returns the dispatch of a run that was taken over, after its new host has written events. Below LevelEndings, one
// step clears the suspicion, even an interrupted one. From then on, only finished steps do, and several can be needed.
func afterEvents(tx *transaction, d *event.Dispatch, events []event.Event) event.Dispatch {
	if tx.level < event.LevelEndings {
		return d.AfterEvents(events)
	}
	return d.AfterProgress(events, tx.now)
}

func markHosted(tx *transaction, r *stored.Run) {
	r.ChangeDispatch(func(d *event.Dispatch) { d.Hosted = true })
	runChanged(tx, r)
}
