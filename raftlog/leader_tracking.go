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
	"github.com/runlog/runlog/raftlog/datadir"
)

// retryEvery is the pause between two attempts if nothing is known to have changed.
const retryEvery = 50 * time.Millisecond

// leadership follows who is the leader of the cluster, and begins and ends this node's leader terms. Everything that only
// a leader does depends on it.
//
// Winning Raft's election is not enough. The winner first commits a LeaderStart command. When that is applied, its state includes
// all that earlier leaders committed. The rest of Raft's term, in which the node can act as the leader, is its "leader term".
//
// A [leaderTerm] is also the clock for the "log's time": the timestamp that the leader writes into each entry.
type leadership struct {
	self  raft.ServerID
	raft  *raft.Raft
	state interface {
		Applied() uint64
		ClusterID() string
		LeaderTerm() uint64
		LogTime() event.Time
		Roster() *command.Roster
	}
	level     func() event.Level // of a cluster that this node creates
	clockSync *clockSync
	ends      *endReport         // logs the runs that the cluster ends; reconcile tells it each new term
	announce  func(index uint64) // tells the followers that the entry at index is committed
	closeSignals
	metrics *metrics
	logger  *slog.Logger

	observations chan raft.Observation
	leaderTerm   atomic.Pointer[leaderTerm] // nil: this node is not the leader, or not yet
	changed      signal                     // the leader term or the known leader has changed
}

// observe makes Raft report changes of its state and of the known leader. The content of the reports is not used.
// Each one only makes run check again, so a report that is dropped because the channel is full does no harm.
func (l *leadership) observe() {
	l.observations = make(chan raft.Observation, 64)
	l.raft.RegisterObserver(raft.NewObserver(l.observations, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.RaftState, raft.LeaderObservation:
			return true
		}
		return false
	}))
	select {
	case l.observations <- raft.Observation{}: // for changes before the observer was registered
	default:
	}
}

// run adapts the leader term to Raft's state and wakes everybody who waits for a leader, until ctx ends.
func (l *leadership) run(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-l.observations:
		case <-l.raft.LeaderCh():
		case <-retry:
		case <-ctx.Done():
			l.leaderTerm.Store(nil)
			return
		}
		retry = nil
		if !l.reconcile(ctx) {
			retry = time.After(retryEvery)
		}
		l.changed.Notify()
	}
}

// Lead calls work each time this node becomes the leader, until ctx ends or the node closes. At that time, the state
// includes all that earlier leaders committed. The context of work ends with the term. Lead waits for work to return.
func (n *Node) Lead(ctx context.Context, work func(ctx context.Context, term uint64)) {
	l := n.leadership
	for l.awaitOtherThan(ctx, nil) {
		lt := l.leaderTerm.Load()
		if lt == nil {
			continue
		}
		during, end := context.WithCancel(ctx)
		var working sync.WaitGroup
		working.Go(func() { work(during, lt.term) })
		l.awaitOtherThan(ctx, lt)
		end()
		working.Wait()
	}
}

// awaitOtherThan waits until the present leader term is not lt. With nil, it waits until this node leads. It returns false if
// ctx ends or the node closes.
func (l *leadership) awaitOtherThan(ctx context.Context, lt *leaderTerm) bool {
	for {
		changed := l.changed.C()
		select {
		case <-l.closing:
			return false
		default:
		}
		if ctx.Err() != nil || l.leaderTerm.Load() != lt {
			return ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-l.closing:
		case <-ctx.Done():
		}
	}
}

// remoteLeader returns the Raft address of the leader if it is known and is another node.
func (l *leadership) remoteLeader() (addr raft.ServerAddress, ok bool) {
	addr, id := l.raft.LeaderWithID()
	return addr, addr != "" && id != l.self
}

// hasLeader reports whether a command can be sent to a leader now.
func (l *leadership) hasLeader() bool {
	if l.leaderTerm.Load() != nil {
		return true
	}
	_, ok := l.remoteLeader()
	return ok
}

// pause waits for a change of leadership, but only for a short time, because a node learns late that another one is
// ready. changed was taken before the failed attempt. pause returns ErrClosed or ctx's error if there is no time for
// another attempt.
func (l *leadership) pause(ctx context.Context, changed <-chan struct{}) error {
	retry := time.NewTimer(retryEvery)
	defer retry.Stop()
	select {
	case <-changed:
		return nil
	case <-retry.C:
		return nil
	case <-l.closing:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reconcile adapts the leader term to Raft's state. It returns false if it must be called again soon. It stops when ctx
// ends.
func (l *leadership) reconcile(ctx context.Context) bool {
	leads, term := l.raft.State() == raft.Leader, l.raft.CurrentTerm()
	switch lt := l.leaderTerm.Load(); {
	case !leads:
		if lt != nil {
			l.leaderTerm.Store(nil)
			l.logger.Info("leadership lost", "term", lt.term)
		}
		return true
	case lt != nil && lt.term == term:
		// The leader term is that of Raft's term already.
		return true
	}
	// Raft has made this node the leader of a new term.
	l.leaderTerm.Store(nil)
	lt, err := l.startTerm(ctx, term)
	if err != nil {
		if ctx.Err() == nil {
			l.logger.Warn("leader start failed", "term", term, "error", err)
		}
		return false
	}
	// The node can have lost its leadership, or won a later term, while LeaderStart was committed.
	if l.raft.State() != raft.Leader || l.raft.CurrentTerm() != term || l.state.LeaderTerm() != term {
		return false
	}
	l.ends.term.Store(term)
	// An earlier leader may have written a later time. Then move the leader term's clock forward to it.
	lt.base += max(l.state.LogTime()-lt.now(), 0)
	l.leaderTerm.Store(lt)
	l.metrics.leaderships.Inc()
	l.logger.Info("leadership gained", "term", term, "index", l.state.Applied())
	return true
}

// startTerm proposes LeaderStart and waits until it is applied. Then everything that earlier leaders committed is applied, too.
// Only this entry lets the log's time jump forward, to the time of day. Apply never lets it go back. The time of the returned
// leader term counts from the entry's time, however long the commit takes.
func (l *leadership) startTerm(ctx context.Context, term uint64) (*leaderTerm, error) {
	c := command.LeaderStart{Term: term, ClusterID: l.state.ClusterID()}
	level := event.LevelFloor // all peers support it, also those that are down: see level.go
	if c.ClusterID == "" {
		// This is the first leader of a new cluster. It chooses the cluster's id, and its level: the version of the rules.
		c.ClusterID, level = datadir.NewID(), l.level()
	}
	commands := []command.Command{c}
	if level > l.state.Roster().Level {
		commands = append(commands, command.RaiseLevel{Level: level})
	}
	// clockCommands record how far the log's time is ahead of the time of day, if that has changed. The function asleep tells the
	// leader term's clock how long this machine was suspended.
	now, clockCommands := l.clockSync.termStart(ctx)
	lt := beginLeaderTerm(term, now, asleep)
	return lt, l.commit(ctx, command.AppendEntry(nil, command.Entry{Time: now, Commands: append(commands, clockCommands...)}))
}

// commit gives an entry directly to Raft, without the queue of group commit, and waits until it is applied.
func (l *leadership) commit(ctx context.Context, entry []byte) error {
	future := l.raft.Apply(entry, enqueueTimeout)
	if err := l.await(ctx, future); err != nil {
		return err
	}
	l.announce(future.Index())
	return nil
}

// check reports whether a leader is known.
func (l *leadership) check() Check {
	_, id := l.raft.LeaderWithID()
	if id == "" {
		return Check{"leader", false, "no leader is known"}
	}
	return Check{"leader", true, string(id)}
}

// signal wakes everybody who waits for a change of something. Call C before you check that thing. Then you miss no
// change between the check and the wait. The zero value is ready to use.
type signal struct {
	mu sync.Mutex
	ch chan struct{}
}

// C is closed at the next Notify.
func (s *signal) C() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

// Notify wakes everybody who took C.
func (s *signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}
