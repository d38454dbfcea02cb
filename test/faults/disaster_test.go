//go:build e2e

package faults

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

var disasterFlag = flag.Duration("faults.disaster", tier.Pick(0, time.Minute), "how much longer clients write before all disks are lost. If set, the loss must be at most 5 s")

// mostLoss is the promise of the continuous backup. It holds only on a machine that is not overloaded.
const mostLoss = 5 * time.Second

// TestLossOfAllDisks destroys all three disks while clients write, and restores the cluster from its archive. The
// restored cluster must have exactly the writes up to one index, and at least those that the status has shown as backed up.
func TestLossOfAllDisks(t *testing.T) {
	c := prepare(t, rand.New(rand.NewPCG(seeds()[0], 0)), t.TempDir())
	c.layArchive(time.Hour)
	c.bootstrap()
	c.archiveNow()
	old, err := c.Client.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	l := startLedger(t, c.URLs())
	defer l.stop()

	// At the loss, some runs are only in packs, and the log objects come from two leaders.
	c.awaitArchive("runs are in packs", func(s event.ArchiveStatus) bool { return s.ArchivedRuns > 0 && s.BaseAt != nil })
	c.Run("verify", "--archive", c.archive)
	leader := c.leader()
	leader.Kill()
	c.mend(leader)
	// No round writes a base here, so the leader must notice these faults itself.
	for _, fault := range []func(*cluster) func(){unmountedArchive, olderBackup} {
		heal := fault(c)
		time.Sleep(time.Second) // duration of the fault
		heal()
		after := l.nextIndex(c)
		c.awaitArchive("the backup continues after a fault", func(s event.ArchiveStatus) bool { return s.BackedUpIndex >= after })
	}
	afterChange := l.nextIndex(c)
	var backedUp uint64
	c.awaitArchive("the new leader continues the backup", func(s event.ArchiveStatus) bool {
		backedUp = s.BackedUpIndex
		return backedUp >= afterChange
	})
	time.Sleep(*disasterFlag + time.Duration(c.rnd.IntN(1000))*time.Millisecond) // the loss comes between two log objects
	lostAt := time.Now()
	for _, n := range c.nodes {
		n.Signal(syscall.SIGKILL)
	}
	for _, n := range c.nodes {
		n.Kill()
		n.Wipe()
	}
	l.stop()

	index := c.restoreFromArchive()
	if index < backedUp {
		t.Fatalf("the status has shown a backup up to index %d, but it ends at %d", backedUp, index)
	}
	c.awaitArchive("the packs are copied", func(s event.ArchiveStatus) bool {
		return s.InheritedPacks == 0 && s.Packs > 0 && s.BackupLagMs == 0 && s.BaseAt != nil
	})
	if err := os.RemoveAll(filepath.Join(c.archive, old.ClusterID)); err != nil {
		t.Fatal(err)
	}
	l.check(c, index, lostAt)
	c.lost = false // those objects belonged to the old cluster
	c.checkArchive()
}

// restoreFromArchive starts a new cluster on the empty disks, as an operator does. It returns the restored index.
func (c *cluster) restoreFromArchive() (index uint64) {
	c.t.Helper()
	file, index, err := c.replayArchive()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range c.nodes {
		c.Run("restore", file, "--keep-keys", "--resume", "--id", n.ID, "--data", n.Dir, "--bootstrap", c.Members())
	}
	c.bootstrap()
	return index
}

// ledger writes whole runs, and notes each acknowledgement.
type ledger struct {
	stop     func() // returns when the writers have ended. Then receipts can be read
	mu       sync.Mutex
	receipts []receipt
}

// receipt is an acknowledged append.
type receipt struct {
	run   event.RunID
	index uint64 // of its log entry, or of the retry that found it
	retry bool
	at    time.Time
}

func startLedger(t *testing.T, servers []string) *ledger {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	l := &ledger{stop: func() { cancel(); writers.Wait() }}
	for w := range *loadFlag {
		cl := newClient(t, client.Config{Servers: slices.Concat(servers[w%3:], servers[:w%3]), RetryFor: settles})
		writers.Go(func() {
			for n := int64(0); ; n++ {
				id := loadRun(w, n)
				a, err := cl.Append(ctx, event.Batch{Run: id, Producer: &event.Producer{ID: "load"}, Events: wholeRun(id)})
				if err != nil && ctx.Err() != nil {
					return
				}
				index, tokenErr := strconv.ParseUint(strings.TrimPrefix(string(a.Token), "t"), 36, 64)
				if err = errors.Join(err, tokenErr); err != nil {
					t.Errorf("%s: %v", id, err)
					return
				}
				l.mu.Lock()
				l.receipts = append(l.receipts, receipt{id, index, a.Duplicate, time.Now()})
				l.mu.Unlock()
			}
		})
	}
	return l
}

// nextIndex waits for the next acknowledgement, and returns its index.
func (l *ledger) nextIndex(c *cluster) (index uint64) {
	c.t.Helper()
	since := time.Now()
	c.persist("a run is acknowledged", func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if n := len(l.receipts); n > 0 && l.receipts[n-1].at.After(since) {
			index = l.receipts[n-1].index
			return nil
		}
		return errors.New("no writer has got an answer")
	})
	return index
}

// check compares the restored cluster with the receipts.
func (l *ledger) check(c *cluster, restored uint64, lostAt time.Time) {
	t, present := c.t, map[event.RunID]bool{}
	for run, err := range c.Client.Runs(t.Context(), event.RunQuery{}) {
		if err != nil {
			t.Fatal(err)
		}
		present[run.RunID] = true
	}
	var kept []event.RunID
	var loss time.Duration
	for _, r := range l.receipts {
		if present[r.run] != (r.index <= restored) && !(r.retry && present[r.run]) {
			t.Errorf("%s was written at index %d. It is in the state of index %d: %v", r.run, r.index, restored, present[r.run])
		}
		if present[r.run] {
			kept = append(kept, r.run)
		} else {
			loss = max(loss, lostAt.Sub(r.at))
		}
	}
	t.Logf("%d of %d acknowledged runs are restored; the oldest lost one was acknowledged %v before the loss", len(kept), len(l.receipts), loss.Round(time.Millisecond))
	if *disasterFlag > 0 && loss > mostLoss || len(kept) == 0 {
		t.Fatalf("more than %v of writes are lost", mostLoss)
	}
	// The first run was in a pack of the old cluster, and the last one only in its log.
	for _, n := range c.nodes {
		r := c.replicaOn(n)
		r.same(kept[0])
		r.same(kept[len(kept)-1])
		for range 30 {
			r.same(kept[c.rnd.IntN(len(kept))])
		}
	}
}
