package raftlog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

// lessor decides about leases while this node is the leader. It tells its judge, of package lease, how much time has
// passed and what was applied. It answers renewals (lease_lessor_renewal.go) and claims (claim.go), and proposes verdicts
// (lease_lessor_verdicts.go).
//
// Time is counted from probe to probe, and only if renewals were certainly received ([soundness]).
type lessor struct {
	leadership *leadership
	rivalry    *rivalry
	raft       *raft.Raft
	verified   *verifier
	queue      *queue
	changes    *changes
	state      interface {
		Applied() uint64
		Leases() (views []event.LeaseView, unreadable []error)
		RunHead(ctx context.Context, id event.RunID) (event.Run, error)
		ClosingBytes(ctx context.Context, run event.RunID, status event.Status) (uint64, error)
	}
	abort   <-chan struct{} // see ending
	metrics *metrics
	logger  *slog.Logger

	tick time.Duration

	mu       sync.Mutex // guards the judge and the fields that belong to it
	judge    *lease.Lessor
	ten      *tenure   // the tenure whose leases the judge knows. nil: none
	last     time.Time // the time up to which the judge has counted
	answered signal    // a verdict was answered, or the tenure ended

	sound   soundness      // only for the loop
	waiting sync.WaitGroup // for answers to verdicts
	pending atomic.Int64   // verdicts without an answer
}

// The limits of the lessor's tick. Between them, it is a twentieth of the shortest lease.
const (
	minTick = 5 * time.Millisecond
	maxTick = 50 * time.Millisecond
)

// lessorTick returns how often leases are checked if none is shorter than minLease.
func lessorTick(minLease time.Duration) time.Duration { return min(max(minLease/20, minTick), maxTick) }

// maxStep is the longest time between two probes that counts.
func (l *lessor) maxStep() time.Duration { return 10 * l.tick }

// run serves one tenure after the other until ctx ends.
func (l *lessor) run(ctx context.Context) {
	defer l.waiting.Wait()
	for {
		changed := l.leadership.changed.C()
		if ten := l.leadership.tenure.Load(); ten != nil {
			l.serve(ctx, ten)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// serve decides about leases during one tenure.
func (l *lessor) serve(ctx context.Context, ten *tenure) {
	l.begin(ten)
	defer l.end()
	timer := time.NewTimer(l.tick)
	defer timer.Stop()
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	for {
		changed := l.leadership.changed.C()
		if l.leadership.tenure.Load() != ten {
			return
		}
		due := timer.C
		if l.rests() {
			due = nil
		}
		l.startRuns(ten, alarm)
		select {
		case <-alarm.C:
		case <-due:
			l.step(ten)
			timer.Reset(l.tick)
		case <-l.changes.wake:
			l.hurry(ten)
			if due == nil {
				timer.Reset(l.tick)
			}
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// begin gives every lease its full time. It starts to collect changes before it reads the state, so that none is
// missed. A change that the state already includes does no harm.
func (l *lessor) begin(ten *tenure) {
	l.changes.start()
	views, unreadable := l.state.Leases()
	for _, err := range unreadable {
		l.metrics.unreadable.Inc()
		l.logger.Error("a run cannot be read, so its lease is not checked", "error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.judge.Restart(views)
	l.ten, l.last = ten, time.Now()
	l.sound = soundness{}
}

func (l *lessor) end() {
	l.changes.stop()
	l.mu.Lock()
	l.ten = nil
	l.judge.Restart(nil)
	l.mu.Unlock()
	l.answered.Notify()
}

// rests reports whether no time must be counted. Then the lessor counts no time and sends no probes until something
// changes.
func (l *lessor) rests() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.idle.Store(true) // before the check: a later change sends a token
	l.take()
	if !l.judge.Idle() {
		l.changes.idle.Store(false)
	}
	return l.changes.idle.Load()
}

// stopResting wakes the lessor if it rests although the judge has got something to do. The caller has l.mu.
func (l *lessor) stopResting() {
	if l.changes.idle.Load() && !l.judge.Idle() {
		l.changes.wakeLessor()
	}
}

// take tells the judge how much time has passed since the last probe, and what was applied. The caller has l.mu. Time
// beyond maxStep does not count, and neither does time in which the judge is idle.
func (l *lessor) take() {
	if l.judge.Idle() {
		l.last = time.Now()
	}
	l.judge.Passed(min(time.Since(l.last), l.maxStep()))
	l.judge.Changed(l.changes.take())
	l.changes.agents.Store(l.judge.Agents())
}

// step is one tick. It probes, counts the time until now, and proposes the verdicts that are due.
func (l *lessor) step(ten *tenure) {
	err := l.probe()
	l.mu.Lock()
	now := time.Now()
	elapsed := now.Sub(l.last)
	sound := l.sound.judge(now, err == nil && elapsed <= l.maxStep() && l.leadership.tenure.Load() == ten, l.maxStep(), l.state.Applied(), l.raft.LastIndex())
	// Everything that was applied until here was applied before now. The judge learns of it before the time advances,
	// so that no lease begins too early.
	l.take()
	l.judge.Advance(elapsed, sound)
	l.last = now
	l.mu.Unlock()
	if !sound {
		l.metrics.leaseGap.Add(elapsed.Seconds())
	}
	if l.sound.settled() {
		l.propose(ten, l.judge.Due)
	}
}

// hurry proposes the verdicts that are due without any wait.
func (l *lessor) hurry(ten *tenure) {
	l.mu.Lock()
	l.take()
	l.mu.Unlock()
	l.propose(ten, l.judge.DueAnyway)
}

// probe asks a majority whether this node is still the leader. It fails if this node lost its network. It returns
// late if Raft waits for its disk. It also fails while hosts cannot write because of another cluster.
func (l *lessor) probe() error {
	if err := l.rivalry.err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.maxStep())
	defer cancel()
	_, err := l.verified.thorough.await(ctx)
	return err
}

// turnedAway renews the leases of hosts whose appends this node rejected because of overload.
func (l *lessor) turnedAway(commands ...[]byte) {
	if l.leadership.tenure.Load() == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.take()
	for _, c := range commands {
		if run, epoch, ok := event.AppendTarget(c); ok {
			l.judge.Heard(run, epoch)
		}
	}
}

// soundness decides whether the time until a probe counts for leases. It counts if both are true:
//
//   - A majority confirmed this node's leadership in this probe, in time. The caller checks this. Then renewals could
//     be confirmed, the process was not paused, the loop was not late, and Raft's main loop, which writes the log,
//     does not wait for its disk.
//   - The entries that were in the log at the last check have been applied. Then appends, which also renew leases, are
//     processed, so neither the disks of a majority nor the state machine hang.
//
// An append that was rejected because of overload does not stop the time for all leases. It only renews the lease of
// its own run (lessor.turnedAway). Otherwise a cluster with a long overload would never end a run.
type soundness struct {
	index  uint64    // last index in the log
	since  time.Time // the time of the last check
	streak int       // number of good probes in a row
}

// judge evaluates a probe. contact is the result of the caller's check. bound is how long entries may wait until they
// are applied. applied was read before last, the last index in the log.
func (s *soundness) judge(now time.Time, contact bool, bound time.Duration, applied, last uint64) bool {
	sound := contact
	switch {
	case applied >= s.index:
		s.index, s.since = last, now
	case now.Sub(s.since) > bound:
		sound = false
	}
	if s.streak++; !sound {
		s.streak = 0
	}
	return sound
}

// settled reports whether verdicts can be proposed. After a gap, the first good probe is not enough, because renewals
// may still wait in the network.
func (s *soundness) settled() bool { return s.streak >= 2 }
