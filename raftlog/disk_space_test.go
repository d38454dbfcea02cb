package raftlog

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestShortOfSpace(t *testing.T) {
	t.Parallel()
	now := time.Now()
	ample, low, full := memberSpace{diskspace.Ample, now}, memberSpace{diskspace.Low, now}, memberSpace{diskspace.Full, now}
	gone, suspended := memberSpace{diskspace.Ample, now.Add(-silentFor)}, memberSpace{diskspace.Low, now.Add(-time.Hour)}
	for name, c := range map[string]struct {
		voters []memberSpace
		short  bool
	}{
		"all have space":             {[]memberSpace{ample, ample, ample}, false},
		"one is low":                 {[]memberSpace{ample, low, ample}, false},
		"one closed":                 {[]memberSpace{ample, suspended, ample}, false},
		"two are low":                {[]memberSpace{ample, low, full}, true},
		"one is low and one gone":    {[]memberSpace{ample, low, gone}, true},
		"two are gone":               {[]memberSpace{ample, gone, gone}, false},
		"one has not been heard yet": {[]memberSpace{ample, ample, {}}, false},
		"a cluster of one":           {[]memberSpace{low}, true},
		"two of five":                {[]memberSpace{ample, low, ample, low, ample}, false},
	} {
		if got := shortOfSpace(c.voters, now); got != c.short {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// disks are the reports of the nodes about their disks.
type disks map[string]*atomic.Uint32

func newDisks() disks { return disks{"n1": {}, "n2": {}, "n3": {}} }

func (d disks) set(id string, l diskspace.Level) { d[id].Store(uint32(l)) }

func (d disks) adjust(id string, c *Config) {
	c.Disk = func() diskspace.Reading {
		return diskspace.Reading{Free: ampleBytes, Level: diskspace.Level(d[id].Load())}
	}
}

// TestLowDisksRefuseAppends: while no majority has enough space, every node rejects commands that make the log grow.
// It accepts commands that end or delete something. Appends are accepted again when there is enough space.
func TestLowDisksRefuseAppends(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	d := newDisks()
	inBubble(t, d.adjust, func(t *testing.T, c *cluster) {
		propose := func(i int, cmd command.Command) error {
			_, err := c.nodes[i].Propose(t.Context(), cmd)
			return err
		}
		d.set("n1", diskspace.Low)
		time.Sleep(time.Minute)
		if err := propose(0, appendOf("r", `{"a":1}`)); err != nil {
			t.Fatalf("one disk is low: %v", err)
		}
		d.set("n2", diskspace.Low)
		time.Sleep(2 * time.Second)
		for i := range c.nodes {
			if err := propose(i, appendOf("r", `{"a":2}`)); !errors.Is(err, ErrNoSpace) {
				t.Errorf("n%d, two disks are low: %v", i+1, err)
			}
			if err := propose(i, command.DeleteRun{Run: "other"}); err != nil {
				t.Errorf("n%d, a deletion: %v", i+1, err)
			}
		}
		if c := diskCheck(&c.nodes[0].cfg, c.nodes[0].snapshotSpace); !c.OK {
			t.Errorf("a node that serves is not ready: %+v", c)
		}
		d.set("n2", diskspace.Ample)
		time.Sleep(2 * time.Second)
		for i := range c.nodes {
			if err := propose(i, appendOf("r", `{"a":3}`)); err != nil {
				t.Errorf("n%d, with space again: %v", i+1, err)
			}
		}
	})
}

// TestLowLeaderHandsOver: a leader with a low disk transfers leadership only to a member that has enough space.
func TestLowLeaderHandsOver(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	d := newDisks()
	inBubble(t, d.adjust, func(t *testing.T, c *cluster) {
		first := c.nodes[c.leader()].id
		d.set(first, diskspace.Low)
		time.Sleep(10 * time.Second)
		second := c.nodes[c.leader()].id
		if second == first {
			t.Fatalf("%s leads on", first)
		}
		for id := range d {
			d.set(id, diskspace.Low)
		}
		term := c.nodes[0].Status().Term
		time.Sleep(time.Minute)
		if s := c.nodes[0].Status(); s.Term != term || s.LeaderID != second {
			t.Errorf("with all disks low %s led, now %s; term %d, was %d", second, s.LeaderID, s.Term, term)
		}
	})
}

// TestLowDiskShrinksTheLog: when disk space is low, the log that was kept for followers is removed.
func TestLowDiskShrinksTheLog(t *testing.T) {
	t.Parallel()
	d := newDisks()
	inBubble(t, d.adjust, func(t *testing.T, c *cluster) {
		for i := range 2 * minTrailing {
			if _, err := c.nodes[0].Propose(t.Context(), producing(appendOf("r", `{}`), "p", uint64(i))); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		for _, low := range []bool{false, true} {
			if low {
				d.set("n1", diskspace.Low)
				time.Sleep(2 * time.Second)
			}
			first, err := c.nodes[0].guard.FirstIndex()
			if err != nil || (first > 1) != low {
				t.Errorf("low: %v, the log begins with entry %d, %v", low, first, err)
			}
		}
	})
}

// TestExportStopsBeforeTheDiskIsFull: a copy of the state for a follower does not fill the leader's disk.
func TestExportStopsBeforeTheDiskIsFull(t *testing.T) {
	t.Parallel()
	free := uint64(900)
	e := &exporter{disk: func() diskspace.Reading {
		return diskspace.Reading{Free: free, Low: 1000, Full: 500}
	}}
	var file bytes.Buffer
	w := spaceWriter{&file, e}
	if _, err := w.Write([]byte("ab")); err != nil {
		t.Error(err)
	}
	free = 700
	if _, err := w.Write([]byte("cd")); !errors.Is(err, errExportNoSpace) || file.String() != "ab" {
		t.Errorf("%v, written %q", err, &file)
	}
}

// Closing waits for the copy for another node, so the copy must end.
func TestExportStopsWhenTheNodeCloses(t *testing.T) {
	t.Parallel()
	closing := make(chan struct{})
	w := spaceWriter{io.Discard, &exporter{closing: closing, disk: func() diskspace.Reading { return diskspace.Reading{} }}}
	if _, err := w.Write([]byte("ab")); err != nil {
		t.Error(err)
	}
	close(closing)
	if _, err := w.Write([]byte("cd")); !errors.Is(err, ErrClosed) {
		t.Errorf("written after the node began to close: %v", err)
	}
}
