package raftlog

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// faultyLog is a LogStore with faults that a test can switch on.
type faultyLog struct {
	raft.LogStore
	damage           atomic.Bool   // change one bit of each entry that is read
	hang             chan struct{} // StoreLogs waits for it
	hanging, failing atomic.Bool
}

func (f *faultyLog) StoreLogs(logs []*raft.Log) error {
	if f.hanging.Load() {
		<-f.hang
	}
	if f.failing.Load() {
		return errors.New("input/output error")
	}
	return f.LogStore.StoreLogs(logs)
}

func (f *faultyLog) GetLog(i uint64, l *raft.Log) error {
	err := f.LogStore.GetLog(i, l)
	if err == nil && f.damage.Load() && l.Type == raft.LogCommand {
		l.Data = append([]byte(nil), l.Data...)
		l.Data[len(l.Data)-1] ^= 1
	}
	return err
}

func (f *faultyLog) IsMonotonic() bool {
	m, ok := f.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// withFaultyLogs runs a test with a cluster that has written the entries of its start. logs has those of the leader and of
// the nodes after it.
func withFaultyLogs(t *testing.T, test func(t *testing.T, c *cluster, logs [3]*faultyLog)) {
	byID := map[string]*faultyLog{}
	inBubble(t, func(id string, c *Config) {
		c.WrapLogStore = func(inner raft.LogStore) raft.LogStore {
			byID[id] = &faultyLog{LogStore: inner, hang: make(chan struct{})}
			return byID[id]
		}
	}, func(t *testing.T, c *cluster) {
		l := c.leader()
		time.Sleep(5 * time.Second)
		test(t, c, [3]*faultyLog{byID[c.nodes[l].id], byID[c.nodes[(l+1)%3].id], byID[c.nodes[(l+2)%3].id]})
	})
}

// slowLog is a LogStore with a slow first write.
type slowLog struct {
	raft.LogStore
	first time.Duration
}

func (s *slowLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(s.first)
	s.first = 0
	return s.LogStore.StoreLogs(logs)
}

func (s *slowLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *slowLog) IsMonotonic() bool {
	m, ok := s.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
