package guard

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/watchdog"
)

// Votes wraps the store in which Raft keeps the node's term and vote, and stops the node if a write to it takes longer than
// timeout. Raft waits for this write in its main loop, and a node that stands for election writes nothing else that would show
// a hanging disk. If the write fails, Raft itself ends the process or does not vote.
type Votes struct {
	raft.StableStore
	// One timer is enough, because only Raft's main loop writes. transport.Heartbeats keeps heartbeats from doing so elsewhere.
	deadline *watchdog.Timer
}

// NewVotes returns a guard of inner. It calls fail to stop the node.
func NewVotes(inner raft.StableStore, fail func(error)) *Votes {
	return &Votes{inner, watchdog.New(timeout, func() {
		fail(fmt.Errorf("a write of the term or the vote takes longer than %s", timeout))
	})}
}

// Set implements raft.StableStore.
func (g *Votes) Set(key, value []byte) error {
	g.deadline.Start()
	defer g.deadline.Stop()
	return g.StableStore.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (g *Votes) SetUint64(key []byte, value uint64) error {
	g.deadline.Start()
	defer g.deadline.Stop()
	return g.StableStore.SetUint64(key, value)
}
