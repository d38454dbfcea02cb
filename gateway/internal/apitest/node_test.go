package apitest

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog"
)

// testNode is the real state machine without Raft. It applies each command at once. A test can make it lag, fail or
// lose its leader. Its leases last until a test ends them.
type testNode struct {
	*fsm.Machine
	t testing.TB

	// A test sets these fields while no request is running.
	err         error                                         // of Propose and Renew
	disturb     func(command.Command) (apply bool, err error) // after an error, the command is applied only with apply
	afterThread func()                                        // is called after each read of a thread's view
	left        time.Duration                                 // of every lease and lock; 0: unknown
	notReady    bool

	readIndexes, transfers atomic.Int64

	mu       sync.Mutex
	now      event.Time
	proposed []command.Command // all except appends
	election chan struct{}     // not nil: there is no leader until it is closed
	leader   *fsm.Machine      // not nil: this node has lagged, and the responses to writes come from here
	lagging  bool
	missing  []*raft.Log // entries that only the leader has applied
	watches  map[event.RunID]int
	largest  int // bytes in the largest page of records
}

// newNode returns a node whose cluster supports the commands of a level.
func newNode(t testing.TB, level event.Level, change ...func(*fsm.Config)) *testNode {
	t.Helper()
	n := &testNode{Machine: openMachine(t, change...), t: t, now: 1_700_000_000_000, watches: map[event.RunID]int{}}
	n.commit(command.RaiseLevel{Level: level})
	return n
}

func openMachine(t testing.TB, change ...func(*fsm.Config)) *fsm.Machine {
	t.Helper()
	cfg := fsm.Config{InMemory: true, FlushTimeout: await.Limit, ScanTime: await.Limit, Fatal: func(err error) { t.Error(err) }}
	for _, f := range change {
		f(&cfg)
	}
	m, err := fsm.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	cleanup(t, func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// config has all routes except those for subscriptions.
func (n *testNode) config() gateway.Config {
	return gateway.Config{Log: n, Appender: oneByOne{n}, Reader: n, Cluster: n, Archive: new(testArchive), Leases: n, Claims: n, Waits: n, Threads: n, Finder: n, Schedules: n, Streams: n, RunStreams: n, Keys: n}
}

// apply writes a command to the log. Each entry is one millisecond after the last one.
func (n *testNode) apply(c command.Command) command.Result {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.now++
	first := cmp.Or(n.leader, n.Machine)
	entry := &raft.Log{Index: first.Applied() + 1, Term: 1, Type: raft.LogCommand}
	entry.Data = command.AppendEntry(nil, command.Entry{Time: n.now, Commands: []command.Command{c}})
	result := first.Apply(entry).([]command.Result)[0]
	if n.leader != nil {
		if n.missing = append(n.missing, entry); !n.lagging {
			n.catchUp()
		}
	}
	return result
}

// commit applies a command that does not come through the gateway. It must not be refused.
func (n *testNode) commit(c command.Command) {
	n.t.Helper()
	if r := n.apply(c); r.Refusal != nil {
		n.t.Errorf("%T: %v", c, r.Refusal)
	}
}

// expire ends a run as the cluster does when its last holder is gone.
func (n *testNode) expire(id event.RunID) {
	n.t.Helper()
	run := n.run(id)
	n.commit(command.ExpireRun{Run: id, Epoch: run.Epoch, Tail: run.Tail, MaxBytes: 1 << 20})
}

func (n *testNode) run(id event.RunID) event.Run {
	n.t.Helper()
	run, err := n.Run(n.t.Context(), id)
	if err != nil {
		n.t.Fatal(err)
	}
	return run
}

// skip moves the time of the log forward.
func (n *testNode) skip(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.now += event.Time(d.Milliseconds())
}

// lag calls write. Its commands are committed, but this node applies them only when a read waits for them, or with the
// next command.
func (n *testNode) lag(write func()) {
	n.t.Helper()
	n.mu.Lock()
	if n.leader == nil {
		var state bytes.Buffer
		n.leader = openMachine(n.t)
		_, err := n.Export(n.t.Context(), &state)
		if err = cmp.Or(err, n.leader.Restore(io.NopCloser(&state))); err != nil {
			n.t.Error(err)
		}
	}
	n.lagging = true
	n.mu.Unlock()
	write()
	n.mu.Lock()
	n.lagging = false
	n.mu.Unlock()
}

// catchUp applies the missing entries. The caller holds mu.
func (n *testNode) catchUp() {
	for _, entry := range n.missing {
		n.Apply(entry)
	}
	n.missing = nil
}

// loseLeader leaves the node without a leader until elect is called.
func (n *testNode) loseLeader() (elect func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.election = make(chan struct{})
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		close(n.election)
		n.election = nil
	}
}

// failure returns the error of a call to the leader.
func (n *testNode) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.election != nil {
		return raftlog.ErrUnavailable
	}
	return n.err
}

func (n *testNode) Propose(_ context.Context, c command.Command) (command.Result, error) {
	if _, isAppend := c.(*command.Append); !isAppend {
		n.mu.Lock()
		n.proposed = append(n.proposed, c)
		n.mu.Unlock()
	}
	apply, err := false, n.failure()
	if err == nil && n.disturb != nil {
		apply, err = n.disturb(c)
	}
	if err == nil {
		return n.apply(c), nil
	}
	if apply {
		n.apply(c)
	}
	return command.Result{}, err
}

// AwaitFloor does not wait, so that tests can write runs at an older level.
func (n *testNode) AwaitFloor(context.Context) error { return nil }

func (n *testNode) ReadIndex(ctx context.Context) error {
	n.readIndexes.Add(1)
	n.mu.Lock()
	election := n.election
	n.mu.Unlock()
	if election != nil {
		select {
		case <-election:
		case <-ctx.Done():
			return raftlog.ErrUnavailable
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.catchUp()
	return nil
}

func (n *testNode) WaitApplied(ctx context.Context, index uint64) error {
	if index > n.Applied() {
		if err := n.ReadIndex(ctx); err != nil {
			return err
		}
	}
	return n.Machine.WaitApplied(ctx, index)
}

// oneByOne is an [Appender] that proposes one append after the other.
type oneByOne struct{ gateway.Log }

func (l oneByOne) AppendAll(ctx context.Context, appends []*command.Append, onResults func([]raftlog.AppendResult)) {
	for i, a := range appends {
		r, err := l.Propose(ctx, a)
		onResults([]raftlog.AppendResult{{At: i, Result: r, Err: err}})
	}
}

// Renew stands for the leader's lessor. It renews every lease that has the current epoch.
func (n *testNode) Renew(ctx context.Context, renewals []raftlog.Renewal) ([]raftlog.RenewResult, error) {
	results := make([]raftlog.RenewResult, len(renewals))
	for i, r := range renewals {
		lease, _ := n.Lock(event.LockName(r.Run))
		if !r.Lock {
			run, err := n.Run(ctx, r.Run)
			if err != nil {
				results[i].Refusal = err.(event.Refusal)
				continue
			}
			lease, results[i].CancelRequested = command.LeaseView{Epoch: run.Epoch}, run.CancelRequested
			if run.Lease != nil {
				lease.LeaseMs = run.Lease.LeaseMs
			}
		}
		if results[i].ExpiresInMs = cmp.Or(r.LeaseMs, lease.LeaseMs); lease.Epoch != r.Epoch {
			results[i].Refusal = &event.Fenced{Epoch: r.Epoch, CurrentEpoch: lease.Epoch}
		}
	}
	return results, n.failure()
}

func (n *testNode) LeaseRemaining(event.RunID) (time.Duration, bool)   { return n.left, n.left > 0 }
func (n *testNode) LockRemaining(event.LockName) (time.Duration, bool) { return n.left, n.left > 0 }
func (n *testNode) KeyIndex(context.Context) (uint64, error)           { return n.KeysChanged(), nil }

func (n *testNode) Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	page, err := n.Machine.Records(ctx, id, from, maxRecords, maxBytes)
	size := 0
	for _, r := range page.Records {
		size += len(r.Raw)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.largest = max(n.largest, size)
	return page, err
}

func (n *testNode) Thread(ctx context.Context, id event.ThreadID, q reads.ThreadQuery) (reads.ThreadView, error) {
	if n.afterThread != nil {
		defer n.afterThread()
	}
	return n.Machine.Thread(ctx, id, q)
}

// changesWatch is the name under which the watches of the changes are counted.
const changesWatch event.RunID = "the changes"

func (n *testNode) Watch(id event.RunID) gateway.Watch { return n.count(id, n.Machine.Watch(id)) }
func (n *testNode) WatchChanges() gateway.Watch {
	return n.count(changesWatch, n.Machine.WatchChanges())
}
func (n *testNode) WatchThread(id event.ThreadID) gateway.Watch { return n.Machine.WatchThread(id) }
func (n *testNode) WatchLock(name event.LockName) gateway.Watch { return n.Machine.WatchLock(name) }
func (n *testNode) WatchStream(name event.StreamName) gateway.Watch {
	return n.Machine.WatchStream(name)
}

// countedWatch is counted until it is closed.
type countedWatch struct {
	gateway.Watch
	closed func()
}

func (w countedWatch) Close() {
	w.Watch.Close()
	w.closed()
}

func (n *testNode) count(id event.RunID, w gateway.Watch) gateway.Watch {
	n.watchers(id, 1)
	return countedWatch{w, sync.OnceFunc(func() { n.watchers(id, -1) })}
}

// watchers adds to the number of a run's open watches, and returns the sum.
func (n *testNode) watchers(id event.RunID, add int) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.watches[id] += add
	return n.watches[id]
}

func (n *testNode) Members(context.Context) (gateway.Members, error) {
	return gateway.Members{ClusterID: "c1", Leader: "n1", Nodes: []gateway.Member{
		{ID: "n1", HTTP: "127.0.0.1:4437", Raft: "127.0.0.1:5437", Role: "leader", Voter: true, AppliedIndex: n.Applied()},
	}}, nil
}

func (n *testNode) Erasure(_ context.Context, index uint64, _ bool) (event.Erasure, error) {
	done := event.ErasureProgress{State: event.ErasureDone}
	return event.Erasure{Index: index, Nodes: []event.NodeErasure{{ID: "n1", ErasureProgress: done}}}, nil
}

func (n *testNode) TransferLeadership(context.Context) error {
	n.transfers.Add(1)
	return n.failure()
}

func (n *testNode) AddNode(_ context.Context, spec gateway.NewNode) error {
	if spec.ID == "stranger" {
		return &raftlog.MembershipError{Code: raftlog.MemberRefused, Reason: "another directory"}
	}
	return nil
}

func (n *testNode) RemoveNode(_ context.Context, id string) error {
	if id == "n1" {
		return &raftlog.MembershipError{Code: raftlog.MemberAtRisk, Reason: "the last voter"}
	}
	return nil
}

func (n *testNode) Ready() []gateway.Check {
	return []gateway.Check{{Name: "leader", OK: !n.notReady && n.failure() == nil, Detail: "n1"}}
}
