package steps

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file has the loop of a host. It claims ready runs while it has free slots, works on each in a goroutine, and stops
// after a drain or an idle time.
//
// A claim is the request for runs, and Max is how many it asks for. A claim with Max 0 gets no new runs, and has three uses:
//
//   - With the idempotency key of an open claim, it ends that claim's wait, and returns its runs.
//   - With a new key, it says that the host is alive.
//   - With Leaves, it says that the host is gone.
//
// A drain is a graceful stop: the host claims no more runs, and its running steps get some time to finish.

// Agent executes one run for [Host.Serve]. It finds the user's message in its [History]. run has the ids, the epoch, Agent
// and Metadata. For the child of a [Defer], it also has CallerStatus. For the run of a schedule, it has ScheduledAt.
type Agent func(ctx context.Context, run event.Run) error

// Host says which runs a process executes, and how many at once. The zero value has the defaults.
type Host struct {
	// Config applies to each run. A drain also ends the claims.
	Config
	// Agent selects the runs that were created with this name. Empty selects those without a name.
	Agent event.AgentName
	// Prefix selects the runs whose thread id begins with it.
	Prefix string
	// Concurrency is the largest number of runs at once. 0 means 1,000. A run that only waits for its children does
	// not count.
	Concurrency int
	// Idle makes Serve return after this time without a run. It is for hosts that scale to zero. 0 means never.
	Idle time.Duration
	// Holder names the host in the leases. No other process may use it at the same time. Empty means the name of the
	// machine with a random ending.
	Holder event.HolderID
	// LeaseMs is how long a run waits after a crash of this host. 0 means the server's default.
	LeaseMs int64
	// TakeoverMs is the takeover window of the runs that have none. nil means one minute.
	TakeoverMs *int64
	// OnEnd is called when the work on a run has ended, from several goroutines. [Config.Run] describes err. If OnEnd
	// is nil, failures go to the Logger.
	OnEnd func(run event.Run, err error)
	// Logger gets warnings. nil means [slog.Default].
	Logger *slog.Logger
}

// Serve is [Host.Serve] with the defaults.
func Serve(ctx context.Context, c *client.Client, agent Agent) error {
	return Host{}.Serve(ctx, c, agent)
}

// Serve claims the runs that were created for a host to execute, and works on each one like [Config.Run]. This includes
// the runs of hosts that have died or stopped. Serve waits while the cluster cannot be reached, or has not been upgraded.
//
// If the agent cannot follow the records of a run, Serve gives that run back, and does not get it again; see [ErrDiverged].
//
// Serve returns when the work on all of its runs has ended, and
//
//   - ctx has ended. The agents are stopped at once, and their runs are released. The result is nil;
//   - a drain has ended, or the host was idle. The result is nil;
//   - the cluster has rejected a claim, or did not respond until the idle time was over. The result is that error.
func (h Host) Serve(ctx context.Context, c *client.Client, agent Agent) error {
	if h.Concurrency < 0 || h.Idle < 0 {
		return errors.New("steps: Concurrency and Idle must not be negative")
	}
	if err := h.Summarize.check(); err != nil {
		return err
	}
	h.Concurrency, h.Holder, h.Logger = cmp.Or(h.Concurrency, maxClaimed), cmp.Or(h.Holder, newHolder()), cmp.Or(h.Logger, slog.Default())
	s := &serving{Host: h, client: c, agent: agent, slots: newSlotPool(h.Concurrency), instance: rand.Text()}
	s.testClock.client, s.testClock.goroutines = c, &s.goroutines
	var drainTasks sync.WaitGroup
	defer drainTasks.Wait()
	// cleanupCtx ends shortly after a drain has used up its time. The callback for that moment is empty, because each run then
	// stops its own work.
	cleanupCtx, end := h.timeDrain(ctx, &drainTasks, func() {})
	defer end()
	// During a drain, this keeps requests away from nodes that hang.
	drainTasks.Go(func() { h.probeDuringDrain(cleanupCtx, c) })
	s.cleanupCtx = cleanupCtx
	defer s.leave()
	defer s.goroutines.Wait()
	// A drain ends only the claims. The runs get ctx, so that their steps can finish.
	claiming, stop := context.WithCancel(ctx)
	defer stop()
	s.goroutines.Go(func() {
		select {
		case <-h.Drain:
			stop()
		case <-claiming.Done():
		}
	})
	return s.claimAll(claiming, func(run client.ClaimedRun) { s.begin(ctx, run) })
}

func newHolder() event.HolderID {
	name, _ := os.Hostname() // the random part is enough
	return event.HolderID(fmt.Sprintf("%.64s-%.10s", cmp.Or(name, "go"), rand.Text()))
}

const (
	// maxClaimed is the most runs that one claim may ask for.
	maxClaimed = 1000
	// A claim asks for 1.5 times as many runs as the last one has got, and at least for fewClaimed. So the fastest host
	// does not take a whole burst.
	fewClaimed = 4
	// claimWait is how long a node may hold one claim. A node that hangs delays the host by this time.
	claimWait = 5 * time.Second
	// fullAfter is how long a host is without a free slot before it tells the cluster that it is alive. A short run then
	// costs no further request. It is also the pause between the repetitions in claimUntil.
	fullAfter = 100 * time.Millisecond
	// emptyPause is the least time from the start of a claim without a run to the next claim.
	emptyPause = 20 * time.Millisecond
	// leaveWithin is how long a host tries to say that it leaves.
	leaveWithin = time.Second
)

// serving is the state of one call of Serve.
type serving struct {
	Host
	client     *client.Client
	agent      Agent
	slots      *slotPool
	instance   string // a random id. The cluster does not offer a run again to the instance that has given it back
	testClock  testClock
	cleanupCtx context.Context // for the requests that clean up after the end of the claims
	goroutines sync.WaitGroup
}

func (s *serving) newClaim() client.Claim {
	return client.Claim{
		Holder: s.Holder, Agent: s.Agent, Prefix: s.Prefix, LeaseMs: s.LeaseMs, TakeoverMs: s.TakeoverMs,
		MaxTakeovers: new(s.maxTakeovers()), Instance: s.instance,
	}
}

// claimAll claims runs until ctx ends, the host is idle, or the cluster rejects a claim.
func (s *serving) claimAll(ctx context.Context, begin func(client.ClaimedRun)) error {
	// The key stays until a claim has got runs. A proxy can deliver an abandoned attempt after its retry has responded. That
	// attempt then gets the next run, and only a claim with its key hears of it.
	key := rand.Text()
	for portion := fewClaimed; !s.draining() && s.awaitSlot(ctx); {
		began := time.Now()
		runs, err := s.claim(ctx, key, portion)
		if len(runs) > 0 {
			key = rand.Text()
		}
		portion = max(fewClaimed, len(runs)*3/2)
		for _, run := range runs {
			begin(run)
		}
		s.slots.unreserve()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil || s.isIdle():
			return err
		case len(runs) == 0:
			_ = sleep.For(ctx, emptyPause-time.Since(began)) // the loop ends with ctx
		}
	}
	return nil
}

// claim reserves slots for up to portion runs, and asks the cluster for that many.
func (s *serving) claim(ctx context.Context, key string, portion int) ([]client.ClaimedRun, error) {
	claim := s.newClaim()
	claim.IdempotencyKey = key
	if s.Summarize != nil {
		claim.AboveChars = s.Summarize.AboveChars
	}
	// wanted is closed if a run of this host needs one of the reserved slots back.
	var wanted <-chan struct{}
	if claim.Max, wanted = s.slots.reserve(min(portion, maxClaimed)); claim.Max == 0 {
		return nil, nil // a run has just taken its slot back
	}
	runs, err := s.repeatClaim(ctx, claim, wanted)
	if err == nil && (ctx.Err() != nil || s.draining()) {
		// The host has begun to stop while the claim was open.
		s.release(runs)
		return nil, nil
	}
	return runs, err
}

// repeatClaim repeats a claim until the cluster responds. If it gives up, it releases the runs that an attempt without a response
// may have got.
func (s *serving) repeatClaim(ctx context.Context, claim client.Claim, wanted <-chan struct{}) ([]client.ClaimedRun, error) {
	unknown := false // an attempt may have got runs
	for warned := false; ; warned = true {
		claim.Wait = s.wait()
		runs, err := s.claimUntil(ctx, claim, wanted)
		if err == nil {
			return runs, nil
		}
		unknown = unknown || errors.Is(err, client.ErrOutcomeUnknown)
		if !warned && isTransient(err) && ctx.Err() == nil {
			s.Logger.WarnContext(ctx, "runlog: the host gets no runs, and keeps trying", "error", err)
		}
		if !isTransient(err) || s.isIdle() || sleep.For(ctx, retryPause) != nil {
			if unknown {
				s.withdraw(claim)
			}
			return nil, err
		}
	}
}

// claimUntil sends a claim, and ends its wait when wanted is closed. It does not abort the request, because the response may
// already have runs. Instead, it repeats the claim with the same key and without a wait, which makes the first one return.
// The repetition can overtake the first claim, so it is sent again until that one returns.
func (s *serving) claimUntil(ctx context.Context, claim client.Claim, wanted <-chan struct{}) ([]client.ClaimedRun, error) {
	open, closeClaim := context.WithCancel(ctx)
	var retries sync.WaitGroup
	var repeated []client.ClaimedRun
	retries.Go(func() {
		select {
		case <-wanted:
		case <-open.Done():
		}
		again := claim
		again.Max, again.Wait = 0, 0
		for open.Err() == nil && len(repeated) == 0 {
			repeated, _ = s.client.Claim(ctx, again) // the claim itself reports an error
			_ = sleep.For(open, fullAfter)
		}
	})
	runs, err := s.client.Claim(ctx, claim)
	closeClaim()
	retries.Wait()
	if len(repeated) > 0 {
		return repeated, nil
	}
	return runs, err
}

// wait returns how long the next claim may wait. The claim ends in time for an idle host to return.
func (s *serving) wait() time.Duration {
	idle, empty := s.slots.emptyFor()
	switch {
	case s.Idle == 0:
		return claimWait
	case empty:
		return min(claimWait, max(s.Idle-idle, 0))
	}
	// The host has runs, so it can become idle no sooner than s.Idle from now.
	return min(claimWait, max(s.Idle, retryPause))
}

func (s *serving) isIdle() bool {
	idle, empty := s.slots.emptyFor()
	return s.Idle > 0 && empty && idle >= s.Idle
}

// withdraw ends a claim whose response has not arrived, and releases its runs.
func (s *serving) withdraw(claim client.Claim) {
	claim.Max, claim.Wait = 0, 0
	runs, _ := s.client.Claim(s.cleanupCtx, claim) // after an error, the leases expire
	s.release(runs)
}

// leave tells the cluster that this host is gone, so that the next ready run wakes another one at once.
func (s *serving) leave() {
	ctx, cancel := context.WithTimeout(s.cleanupCtx, leaveWithin)
	defer cancel()
	claim := s.newClaim()
	claim.Leaves = true
	_, _ = s.client.Claim(ctx, claim) // after an error, the wake comes a lease later
}

// release releases the leases of runs on which the host has not begun to work.
func (s *serving) release(runs []client.ClaimedRun) {
	for _, run := range runs {
		s.goroutines.Go(func() {
			_ = s.client.Release(s.cleanupCtx, run.RunID, run.Epoch, nil) // after an error, the lease expires
		})
	}
}

// awaitSlot waits until the host can take a run. It returns false if ctx has ended.
func (s *serving) awaitSlot(ctx context.Context) bool {
	if s.slots.free() == 0 {
		full, stop := context.WithCancel(ctx)
		defer stop()
		s.goroutines.Go(func() { s.showAlive(full) })
		s.slots.await(ctx)
	}
	return ctx.Err() == nil
}

// showAlive sends claims for 0 runs until ctx ends. The cluster then knows that the ready runs have a host, and does not end them.
func (s *serving) showAlive(ctx context.Context) {
	for sleep.For(ctx, fullAfter) == nil {
		claim := s.newClaim()
		claim.Wait = claimWait
		_, _ = s.client.Claim(ctx, claim) // the next claim for runs reports an error
	}
}

// isFailure reports whether the result of [Config.Run] says that something went wrong. It is usual that a host loses or releases
// a run, or that the run is cancelled. But a timeout and a divergence are failures even if the error also matches one of those.
func isFailure(err error) bool {
	usual := isLost(err) || errors.Is(err, client.ErrReleased) || errors.Is(err, client.ErrCancelRequested)
	return err != nil && !usual || errors.Is(err, client.ErrRunTimeout) || errors.Is(err, ErrDiverged)
}

// begin works on a run in the background.
func (s *serving) begin(ctx context.Context, claimed client.ClaimedRun) {
	if s.Idle > 0 {
		// Stay lets a run that only waits for children remain on its host. That would keep this host from becoming idle.
		claimed.Stay = 0
	}
	handle := s.client.Hold(context.WithoutCancel(ctx), claimed) // the lease is needed until the run is released
	ctx, stop := context.WithCancelCause(ctx)
	runSlot := s.slots.take(claimed, stop)
	runSlot.logger, runSlot.instance, runSlot.testClock = s.Logger, s.instance, &s.testClock
	s.goroutines.Go(func() {
		defer runSlot.leave()
		defer stop(nil)
		// If this host still works on an older epoch of the same run, wait until that work has ended.
		runSlot.awaitTurn()
		err := s.run(ctx, handle, runSlot, s.agent.execute)
		switch {
		case s.OnEnd != nil:
			// isolated turns a panic in OnEnd into an error.
			if broken := isolated(func() error { s.OnEnd(handle.Run(), err); return nil }); broken != nil {
				s.Logger.ErrorContext(ctx, "runlog: OnEnd has not returned", "run", claimed.RunID, "error", broken)
			}
		case isFailure(err):
			s.Logger.WarnContext(ctx, "runlog: the work on a run has failed", "run", claimed.RunID, "error", err)
		}
	})
}
