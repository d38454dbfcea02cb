package raftlog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/lease"
)

// lessor is the leader's loop that expires leases. Its core, a [lease.Lessor], makes the decisions, and has neither a clock nor
// I/O. The lessor tells the core how much time has passed and what was applied, and proposes the core's verdicts: the commands
// that are due when a time is over, such as the expiry of a lease. Renewals and claims also reach the core through the lessor.
//
// This file has the loop. It sleeps while there is nothing to count, and otherwise ticks ([lessor.onTick]). Each tick begins with
// a "probe", which asks a majority whether this node still leads. l.changes collects what Apply has changed, and updateCore
// passes that to the core.
type lessor struct {
	leadership  *leadership
	splitBrain  *splitBrain
	raft        *raft.Raft
	quorumCheck *quorumCheck
	queue       *queue
	changes     *leaseChanges
	state       interface {
		Applied() uint64
		Leases() (views []command.LeaseView, unreadable []error)
		RunHead(ctx context.Context, id event.RunID) (event.Run, error)
		ClosingBytes(ctx context.Context, run event.RunID, status event.Status) (uint64, error)
	}
	abort   <-chan struct{} // closed when the closing node stops waiting for open work
	metrics *metrics
	logger  *slog.Logger

	tick time.Duration

	mu           sync.Mutex // guards the core and the fields that belong to it
	core         *lease.Lessor
	servedTerm   *leaderTerm // the leader term whose leases the core knows. nil: none
	countedUntil time.Time   // the time up to which the core has counted
	verdictDone  signal      // a verdict has got its result, or the leader term ended

	stalls  stallDetector  // only for the loop
	waiting sync.WaitGroup // for results of verdicts
	pending atomic.Int64   // verdicts without a result
}

// run serves one leader term after the other until ctx ends.
func (l *lessor) run(ctx context.Context) {
	defer l.waiting.Wait()
	for {
		changed := l.leadership.changed.C()
		if lt := l.leadership.leaderTerm.Load(); lt != nil {
			l.serve(ctx, lt)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// serve decides about leases during one leader term.
func (l *lessor) serve(ctx context.Context, lt *leaderTerm) {
	l.begin(lt)
	defer l.end()
	tickTimer := time.NewTimer(l.tick)
	defer tickTimer.Stop()
	startTimer := time.NewTimer(0) // startRuns sets it to the next start time of a waiting run
	defer startTimer.Stop()
	for {
		changed := l.leadership.changed.C()
		if l.leadership.leaderTerm.Load() != lt {
			return
		}
		idle := l.updateIdle()
		var ticks <-chan time.Time // nil is never ready
		if !idle {
			ticks = tickTimer.C
		}
		l.startRuns(lt, startTimer)
		select {
		case <-startTimer.C: // the next turn of the loop starts the runs
		case <-ticks:
			l.onTick(lt)
			tickTimer.Reset(l.tick)
		case <-l.changes.wake:
			l.proposeUrgent(lt)
			if idle {
				tickTimer.Reset(l.tick)
			}
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// begin gives every lease its full time. It starts to collect changes before it reads the state, so that none is
// missed. A change that the state already includes does no harm.
func (l *lessor) begin(lt *leaderTerm) {
	l.changes.start()
	views, unreadable := l.state.Leases()
	for _, err := range unreadable {
		l.metrics.unreadable.Inc()
		l.logger.Error("a run cannot be read, so its lease is not checked", "error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.Restart(views)
	l.servedTerm, l.countedUntil = lt, time.Now()
	l.stalls = stallDetector{}
}

// end makes the core forget the leases of the leader term, and wakes those who wait for a verdict.
func (l *lessor) end() {
	l.changes.stop()
	l.mu.Lock()
	l.servedTerm = nil
	l.core.Restart(nil)
	l.mu.Unlock()
	l.verdictDone.Notify()
}

// updateIdle updates the core, and sets l.changes.idle if no time must be counted. It returns that flag.
func (l *lessor) updateIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.idle.Store(true) // before the check, so that any later change wakes the loop through l.changes.wake
	l.updateCore()
	if !l.core.Idle() {
		l.changes.idle.Store(false)
	}
	return l.changes.idle.Load()
}

// wakeIfNeeded wakes an idle lessor if the core has got something to do. The caller has l.mu.
func (l *lessor) wakeIfNeeded() {
	if l.changes.idle.Load() && !l.core.Idle() {
		l.changes.wakeLessor()
	}
}

// proposeUrgent proposes the verdicts that wait for no time, and so need no probe: the cancels of runs without a holder.
func (l *lessor) proposeUrgent(lt *leaderTerm) {
	l.mu.Lock()
	l.updateCore()
	l.mu.Unlock()
	l.propose(lt, l.core.DueAnyway)
}

// renewRejected renews the leases of hosts whose appends this node rejected because of overload.
func (l *lessor) renewRejected(commands ...[]byte) {
	if l.leadership.leaderTerm.Load() == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.updateCore()
	for _, c := range commands {
		if run, epoch, ok := command.AppendTarget(c); ok {
			l.core.Heard(run, epoch)
		}
	}
}
