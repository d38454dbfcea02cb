package guard

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// faultyLog is a LogStore with faults that a test can switch on.
type faultyLog struct {
	raft.LogStore
	storeErr, deleteErr error
	delay               time.Duration
	damage              bool // change one bit of each entry that is read
}

func (f *faultyLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(f.delay)
	if f.storeErr != nil {
		return f.storeErr
	}
	return f.LogStore.StoreLogs(logs)
}

func (f *faultyLog) GetLog(i uint64, l *raft.Log) error {
	err := f.LogStore.GetLog(i, l)
	if err == nil && f.damage && l.Type == raft.LogCommand {
		l.Data = append([]byte(nil), l.Data...)
		l.Data[len(l.Data)-1] ^= 1
	}
	return err
}

func (f *faultyLog) DeleteRange(min, max uint64) error {
	if f.deleteErr != nil {
		return f.deleteErr
	}
	return f.LogStore.DeleteRange(min, max)
}

func entryLog(index uint64, raw string) *raft.Log {
	data := command.AppendEntry(nil, command.Entry{Time: 1, Commands: []command.Command{&command.Append{Run: "r", Events: []event.Event{{Raw: []byte(raw)}}}}})
	return &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: data}
}

// failures counts the failures that a guard reported.
type failures struct{ atomic.Int32 }

// newTestGuard returns a guard and the failures it reports.
func newTestGuard(f *faultyLog, limit int64) (*Log, *failures) {
	f.LogStore = raft.NewInmemStore()
	n := &failures{}
	return NewLog(f, limit, prometheus.ObserverFunc(func(float64) {}), func(error) { n.Add(1) }), n
}

func TestGuardRefusesDamagedEntries(t *testing.T) {
	t.Parallel()
	f := &faultyLog{}
	g, failures := newTestGuard(f, 1<<20)
	bad := entryLog(1, `{"a":1}`)
	bad.Data[len(bad.Data)-1] ^= 1
	if err := g.StoreLogs([]*raft.Log{bad}); err == nil || failures.Load() != 1 {
		t.Errorf("a damaged entry was stored: %v, failures %d", err, failures.Load())
	}
	if last, _ := g.LastIndex(); last != 0 {
		t.Errorf("the log has entry %d", last)
	}
	if err := g.StoreLogs([]*raft.Log{entryLog(1, `{"a":1}`)}); err != nil {
		t.Fatal(err)
	}
	g.recent.drop(0, 9)
	f.damage = true
	if err := g.GetLog(1, &raft.Log{}); err == nil || failures.Load() != 2 {
		t.Errorf("a damaged entry was read: %v, failures %d", err, failures.Load())
	}
}

func TestGuardStopsTheNode(t *testing.T) {
	t.Parallel()
	broken := errors.New("no space left on device")
	f := &faultyLog{storeErr: broken}
	g, failures := newTestGuard(f, 1<<20)
	if err := g.StoreLog(entryLog(1, `{}`)); !errors.Is(err, broken) || failures.Load() != 1 {
		t.Errorf("store: %v, failures %d", err, failures.Load())
	}
	f.storeErr = nil
	if err := g.StoreLog(entryLog(1, `{}`)); !errors.Is(err, broken) {
		t.Errorf("store after a failed write: %v", err)
	}
	f.deleteErr = broken
	if err := g.DeleteRange(1, 1); !errors.Is(err, broken) || failures.Load() != 2 {
		t.Errorf("delete: %v, failures %d", err, failures.Load())
	}
	if err := g.GetLog(7, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) || failures.Load() != 2 {
		t.Errorf("a compacted entry: %v, failures %d", err, failures.Load())
	}
}

func TestGuardStopsTheNodeWhenTheStoreIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyLog{delay: 2 * time.Second}
		g, failures := newTestGuard(f, 1<<20)
		if err := g.StoreLog(entryLog(1, `{}`)); err != nil || failures.Load() != 0 {
			t.Errorf("2 s: %v, failures %d", err, failures.Load())
		}
		time.Sleep(time.Hour)
		if failures.Load() != 0 {
			t.Errorf("idle: failures %d", failures.Load())
		}
		f.delay = 4 * time.Second
		if err := g.StoreLog(entryLog(2, `{}`)); err != nil || failures.Load() != 1 {
			t.Errorf("4 s: %v, failures %d", err, failures.Load())
		}
	})
}

// slowStable is a StableStore with slow writes.
type slowStable struct {
	raft.StableStore
	delay time.Duration
}

func (s *slowStable) SetUint64(k []byte, v uint64) error {
	time.Sleep(s.delay)
	return s.StableStore.SetUint64(k, v)
}

func (s *slowStable) Set(k, v []byte) error {
	time.Sleep(s.delay)
	return s.StableStore.Set(k, v)
}

// TestSlowVoteStopsTheNode: a candidate with a hanging disk writes nothing else.
func TestSlowVoteStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failures failures
		slow := &slowStable{raft.NewInmemStore(), 2 * time.Second}
		g := NewVotes(slow, func(error) { failures.Add(1) })
		for i, write := range []func() error{
			func() error { return g.SetUint64([]byte("CurrentTerm"), 7) },
			func() error { return g.Set([]byte("LastVoteCand"), []byte("n1")) },
		} {
			slow.delay = 2 * time.Second
			if err := write(); err != nil || failures.Load() != int32(i) {
				t.Errorf("2 s: %v, failures %d", err, failures.Load())
			}
			slow.delay = 4 * time.Second
			if err := write(); err != nil || failures.Load() != int32(i+1) {
				t.Errorf("4 s: %v, failures %d", err, failures.Load())
			}
		}
		if term, err := g.GetUint64([]byte("CurrentTerm")); term != 7 || err != nil {
			t.Errorf("term %d, %v", term, err)
		}
	})
}

func TestGuardCountsBytes(t *testing.T) {
	t.Parallel()
	l := entryLog(1, `{"a":1}`)
	size := int64(len(l.Data))
	g, _ := newTestGuard(&faultyLog{}, 2*size)
	full := func() bool {
		select {
		case <-g.Growth.Full():
			return true
		default:
			return false
		}
	}
	if err := g.StoreLog(l); err != nil || full() {
		t.Fatalf("full after one entry, %v", err)
	}
	if err := g.StoreLog(entryLog(2, `{"a":2}`)); err != nil || !full() {
		t.Fatalf("not full after two entries, %v", err)
	}
	bytes, entries := g.Growth.Counted()
	if bytes != 2*size || entries != 2 {
		t.Errorf("%d bytes in %d entries, want %d in 2", bytes, entries, 2*size)
	}
	g.Growth.Taken(bytes, entries)
	g.recent.drop(0, 9)
	if err := g.GetLog(1, &raft.Log{}); err != nil || full() {
		t.Errorf("reading counts: %v", err)
	}
	g.Growth.CountReads(true)
	for i := range uint64(2) {
		if err := g.GetLog(i+1, &raft.Log{}); err != nil {
			t.Fatal(err)
		}
	}
	if !full() {
		t.Error("reading at the start does not count")
	}
}
