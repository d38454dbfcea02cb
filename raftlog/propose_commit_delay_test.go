package raftlog

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// syncTime is how long a write takes in these tests, in virtual time.
const syncTime = 2 * time.Millisecond

// syncingLog is a LogStore in memory whose writes take syncTime.
type syncingLog struct{ *raft.InmemStore }

func (s syncingLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(syncTime)
	return s.InmemStore.StoreLogs(logs)
}

// Writers that come back quickly get into the same entry, although they do not begin together.
func TestBusyWritersShareAnEntry(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inBubble(t, func(_ string, c *Config) {
		c.WrapLogStore = func(raft.LogStore) raft.LogStore { return syncingLog{raft.NewInmemStore()} }
	}, func(t *testing.T, c *cluster) {
		leader := c.nodes[c.leader()]
		time.Sleep(5 * time.Second) // a new cluster writes some entries of its own
		const writers, sharedRounds = 8, 4 * undelayedGroups
		first := leader.raft.LastIndex()
		var writing sync.WaitGroup
		for i := range writers {
			writing.Go(func() {
				for range sharedRounds {
					time.Sleep(time.Duration(i+1) * syncTime / (2 * writers))
					if _, err := leader.Propose(t.Context(), appendOf("r", `1`)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writing.Wait()
		// Without waiting, each round takes two entries. The leader may have been in a pause at the beginning.
		if entries := leader.raft.LastIndex() - first; entries > sharedRounds+undelayedGroups {
			t.Errorf("%d entries for %d rounds", entries, sharedRounds)
		}
	})
}

// waitingGroups commits groups, and returns how many of them have waited. write adds commands until it gets an error.
func waitingGroups(t *testing.T, groups int, write func(add func() (*group, error))) (waited int) {
	synctest.Test(t, func(*testing.T) {
		c := &committer{queue: newQueue()}
		encoded := command.Encode(nil, appendOf("r", `1`))
		var writing sync.WaitGroup
		defer writing.Wait()
		defer c.queue.close()
		writing.Go(func() {
			write(func() (*group, error) {
				queued, err := c.queue.add(nil, false, encoded)
				if err != nil {
					return nil, err
				}
				return queued[0].group, nil
			})
		})
		for groups > 0 {
			<-c.queue.ready
			began := time.Now()
			if c.commitDelay.wait(c.queue); time.Since(began) > 0 {
				waited++
			}
			if g := c.queue.take(); g != nil {
				time.Sleep(syncTime)
				c.commitDelay.expect(c.queue, len(g.commands), syncTime)
				close(g.done)
				groups--
			}
		}
	})
	return waited
}

func TestSingleWriterNeverWaits(t *testing.T) {
	waited := waitingGroups(t, 1000, func(add func() (*group, error)) {
		for g, err := add(); err == nil; g, err = add() {
			<-g.done
			time.Sleep(syncTime / 4)
		}
	})
	if waited > 0 {
		t.Errorf("%d groups have waited", waited)
	}
}

// Commands that do not depend on responses gain nothing from a wait, at any rate.
func TestIndependentWritersRarelyWait(t *testing.T) {
	tier.Long(t)
	const groups = 4000
	for _, perSync := range []float64{0.1, 0.5, 1, 2, 5, 30} {
		random := rand.New(rand.NewPCG(1, 2))
		waited := waitingGroups(t, groups, func(add func() (*group, error)) {
			for _, err := add(); err == nil; _, err = add() {
				time.Sleep(time.Duration(random.ExpFloat64() / perSync * float64(syncTime)))
			}
		})
		if waited > groups/50 {
			t.Errorf("with %v commands for each sync, %d of %d groups have waited", perSync, waited, groups)
		}
	}
}

func TestFullGroupDoesNotWait(t *testing.T) {
	q := newQueue()
	back := q.reaches(100)
	large := command.Encode(nil, appendOf("r", string(make([]byte, command.MaxEntryBytes/2))))
	if _, err := q.add(nil, false, large, large); err != nil {
		t.Fatal(err)
	}
	select {
	case <-back:
	default:
		t.Error("the wait has not ended")
	}
	if q.reaches(100) != nil {
		t.Error("a new wait begins")
	}
}
