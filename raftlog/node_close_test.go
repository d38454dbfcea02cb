package raftlog

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/tier"
)

// A node can close if it is elected while it still replays its log. Raft then drops the start of the term without an
// response. The test uses the real clock, because the part of Raft that waits for this response waits for ever.
func TestCloseBeforeTheTermHasStarted(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, dir, disk := fabric.New(), t.TempDir(), &fakeDisk{}
	open := func(beforeApply func(command.Entry)) *Node {
		fake := openFake(disk)
		fake.beforeApply.Store(&beforeApply)
		n, err := Open(Config{
			NodeID: "n1", Dir: dir, State: fake, Network: f.Join("n1"), HeartbeatTimeout: 50 * time.Millisecond, HoldFor: await.Limit,
			Bootstrap: []Member{{ID: "n1", Raft: "n1"}}, Fatal: func(err error) { t.Error(err) }, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := open(func(command.Entry) {})
	// Raft replays them in many batches. Between two batches, it notices that it must shut down.
	for i := range 200 {
		if _, err := n.Propose(context.Background(), appendOf(event.RunID(fmt.Sprint("r", i)), `{"type":"RUN_STARTED"}`)); err != nil {
			t.Fatal(err)
		}
	}
	last := n.raft.LastIndex()
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}

	// A power cut can lose the record of what is committed. Then the replay begins only after the election.
	if err := os.Truncate(filepath.Join(dir, "raft", "log-mark"), 0); err != nil {
		t.Fatal(err)
	}
	replay := make(chan struct{})
	n = open(func(command.Entry) { <-replay })
	// The first entry of the leader is Raft's own. The second one starts the term.
	await.Until(t, "the start of the term is committed", func() bool { return n.raft.CommitIndex() >= last+2 })
	closed := make(chan error, 1)
	go func() { closed <- n.Close() }()
	await.Until(t, "raft shuts down", func() bool { return n.raft.State() == raft.Shutdown })
	close(replay)
	if err := await.Receive(t, "the node closes", closed); err != nil {
		t.Error(err)
	}
}
