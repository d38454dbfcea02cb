package backup

import (
	"bytes"
	"errors"
	"io"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// replaysToTime requires that a replay to a time gives the state at want.
func (c *cluster) replaysToTime(at event.Time, want uint64) {
	c.t.Helper()
	var file bytes.Buffer
	_, err := ReplayToTime(c.t.Context(), c.source(), at, &file)
	must(c.t, err)
	if info, err := stored.ReadBackupInfo(&file); err != nil || info.Index != want {
		c.t.Errorf("the state at time %d has index %d, want %d: %v", at, info.Index, want, err)
	}
}

// Each moment since the older base gives the index that the cluster had then. One leader's clock is an hour behind.
func TestIndexAtEachTime(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		began, indexes := c.state.LogTime(), map[event.Time]uint64{}
		for step := range 4 * searchedAtOnce {
			pass(300 * time.Millisecond)
			c.write("text")
			switch step {
			case 5:
				c.add(raft.LogConfiguration, []byte("members"))
			case 9:
				start := command.LeaderStart{Term: c.term, ClusterID: clusterID}
				c.add(raft.LogCommand, command.AppendEntry(nil, command.Entry{Time: began - 3_600_000, Commands: []command.Command{start}}))
			case 4*searchedAtOnce - 10:
				c.round()
			}
			if now := c.state.LogTime(); step < 12 || step%25 == 0 {
				indexes[now], indexes[now+299] = c.index, c.index
			}
		}
		pass(time.Second)
		objects, err := c.source().downloads()
		must(t, err)
		l, err := list(t.Context(), objects.store)
		must(t, err)
		for at, want := range indexes {
			if got, err := indexAt(t.Context(), objects, l, at); err != nil || got != want {
				t.Errorf("%d ms after the start, the index is %d, want %d: %v", at-began, got, want, err)
			}
		}
	})
}

func TestReplayToTime(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		began := c.state.LogTime()
		c.work(1)
		c.write("before the mistake")
		at, index := c.state.LogTime(), c.index
		pass(time.Millisecond)
		c.write("the mistake")
		pass(time.Millisecond)
		c.work(1)
		c.round()
		c.work(1)
		c.replaysToTime(at, index)
		c.replaysToTime(at+1, index+1)
		c.replaysToTime(at+3_600_000, c.index)
		if _, err := ReplayToTime(t.Context(), c.source(), began-1, io.Discard); err == nil || !strings.Contains(err.Error(), "begins at 2000-") {
			t.Errorf("before the first base: %v", err)
		}
	})
}

// A lost object can have writes from before the time, so the replay must not end there in silence.
func TestReplayToTimeAfterALoss(t *testing.T) {
	for name, harm := range map[string]func(c *cluster, key string){
		"missing": func(c *cluster, key string) { must(c.t, c.bucket.Delete(c.t.Context(), key)) },
		"changed": (*cluster).flip,
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				logs := c.twoBases()
				harm(c, path.Join(clusterID, logs[1].key()))
				_, err := ReplayToTime(t.Context(), c.source(), c.state.LogTime(), io.Discard)
				if loss, ok := errors.AsType[*LossError](err); !ok || loss.LastGood != logs[0].last {
					t.Errorf("want a loss after index %d: %v", logs[0].last, err)
				}
			})
		})
	}
}
