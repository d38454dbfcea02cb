package raftlog

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
)

func withShortLog(_ string, c *Config) { shortLog(c) }

// copyDisk copies the disk of a stopped node, and returns a function that puts the copy back.
func (c *cluster) copyDisk(t *testing.T, i int) (putBack func()) {
	dir, saved, image := filepath.Join(c.dir, c.nodes[i].id), t.TempDir(), c.nodes[i].disk.image
	if err := os.CopyFS(saved, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return func() {
		c.nodes[i].disk.image = image
		if err := errors.Join(os.RemoveAll(dir), os.Rename(saved, dir)); err != nil {
			t.Fatal(err)
		}
	}
}

// losePayment lets n3 commit a payment with n2. Then n2 gets an old copy of its disk, which n1 cannot notice. All nodes are
// stopped afterwards. It returns the term of the payment.
func (c *cluster) losePayment(t *testing.T) (term uint64) {
	c.settle()
	for i := range c.nodes {
		c.kill(i)
	}
	putBack := c.copyDisk(t, 1)
	c.start(1)
	c.start(2)
	if _, err := c.nodes[c.leader()].Propose(t.Context(), appendOf("payment", `{}`)); err != nil {
		t.Fatal(err)
	}
	c.settle()
	term = c.nodes[2].fake.LeaderTerm()
	c.kill(1)
	c.kill(2)
	putBack()
	return term
}

// skipTerm lets a stopped node continue as after a lost election in that term.
func (c *cluster) skipTerm(t *testing.T, i int, term uint64) {
	votes, err := logstore.OpenVotes(filepath.Join(c.dir, c.nodes[i].id, "raft"))
	if err == nil {
		err = votes.SetTerm(term)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// restartRunning begins a new term, with nodes that know only what they have stored.
func (c *cluster) restartRunning() {
	for i, n := range c.nodes {
		if n.Node != nil {
			c.kill(i)
			c.start(i)
		}
	}
	c.settle()
}

func TestSnapshotReplacesNoContradictedEntry(t *testing.T) {
	t.Parallel()
	for name, laterTerm := range map[string]bool{"the same term": false, "a later term": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, withShortLog, func(t *testing.T, c *cluster) {
				paidIn := c.losePayment(t)
				if laterTerm {
					c.skipTerm(t, 0, paidIn)
					c.skipTerm(t, 1, paidIn)
				}
				c.start(0)
				c.start(1)
				c.proposeBig(t, c.leader(), 0, 200)
				await.Pass(time.Minute) // the leader stops keeping entries for n3
				if term := c.nodes[c.leader()].fake.LeaderTerm(); (term > paidIn) != laterTerm {
					t.Fatalf("the payment has term %d, and the leader %d", paidIn, term)
				}

				c.start(2)
				intact := c.nodes[2]
				await.Within(t, time.Minute, "n3 stops", func() bool { return len(intact.fatal) > 0 })
				await.Pass(time.Minute) // the leader tries again
				stopped, nextStart := <-intact.fatal, damage.CheckContradiction(intact.cfg.Dir)
				if !errors.Is(stopped, damage.ErrContradicted) || nextStart == nil || len(intact.fake.raws("payment")) != 1 {
					t.Errorf("n3 has the payment %q, has stopped with %v, and its next start gives %v", intact.fake.raws("payment"), stopped, nextStart)
				}
			})
		})
	}
}

// The node can lead later, and must then know the terms that it has skipped.
func TestNodeThatIsOnlyBehindGetsTheHistory(t *testing.T) {
	t.Parallel()
	inBubble(t, withShortLog, func(t *testing.T, c *cluster) {
		c.settle()
		c.kill(2)
		c.restartRunning()
		c.restartRunning()
		c.proposeBig(t, c.leader(), 0, 200)
		await.Pass(time.Minute) // the leader stops keeping entries for n3
		c.start(2)
		c.settle()
		c.holdsBig(t, 200)
		behind := c.nodes[2]
		got, want := datadir.ReadTermHistory(behind.cfg.Dir), c.nodes[0].terms.current()
		if behind.fake.restores != 1 || len(behind.fatal) > 0 || len(want) < 4 || !slices.Equal(got, want) {
			t.Errorf("after %d snapshots and %d failures, n3 has %+v, want %+v", behind.fake.restores, len(behind.fatal), got, want)
		}
	})
}

// A node gets an offer, but no snapshot. Then it is recovered as a cluster of its own, in which the offered terms never happened.
func TestOwnEntriesReplaceAnOfferedHistory(t *testing.T) {
	t.Parallel()
	state := &fakeState{img: fakeImage{Applied: 5, Term: 2}}
	terms := &termMemory{dir: t.TempDir(), state: state, logger: slog.New(slog.DiscardHandler)}
	if err := terms.adopt(datadir.TermHistory{{Term: 3, After: datadir.Position{Index: 90, Term: 2}}}); err != nil {
		t.Fatal(err)
	}
	terms.record([]*raft.Log{{Index: 6, Term: 4, Type: raft.LogConfiguration}})
	want := datadir.TermHistory{{Term: 4, After: datadir.Position{Index: 5, Term: 2}}}
	if got := terms.current(); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
