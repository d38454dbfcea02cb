package raftlog

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/damage"
)

// smallDisk is the disk of n3. The other nodes have much space.
type smallDisk struct {
	free    atomic.Uint64
	exports atomic.Int32
	// duringRestore is the free space from the start of a restore on, if it is not 0.
	duringRestore atomic.Uint64
}

const ampleBytes = 1 << 40

var smallMarks = diskspace.Marks{Low: 8 << 20, Full: 4 << 20}

func (d *smallDisk) adjust(id string, c *Config) {
	shortLog(c)
	c.State = spaceTakingState{c.State, d}
	if id == "n3" {
		c.Disk = func() diskspace.Reading { return diskspace.Reading{Free: d.free.Load(), Marks: smallMarks} }
	}
}

type spaceTakingState struct {
	State
	disk *smallDisk
}

func (s spaceTakingState) Export(ctx context.Context, w io.Writer) (uint64, error) {
	s.disk.exports.Add(1)
	return s.State.Export(ctx, w)
}

// Restore takes an error of its reader for damage, as the real state does.
func (s spaceTakingState) Restore(rc io.ReadCloser) error {
	if free := s.disk.duringRestore.Load(); free > 0 {
		s.disk.free.Store(free)
	}
	if s.State.Restore(rc) != nil {
		return damage.ErrState
	}
	return nil
}

// leaveN3Behind stops n3, and writes so much that it needs a snapshot.
func (c *cluster) leaveN3Behind(t *testing.T) {
	c.kill(2)
	c.proposeBig(t, c.leader(), 0, 200)
	await.Pass(time.Minute)
}

func (n *testNode) check(name string) Check {
	checks := n.Ready()
	return checks[slices.IndexFunc(checks, func(c Check) bool { return c.Name == name })]
}

func TestSnapshotIsExportedOnlyIfItFits(t *testing.T) {
	t.Parallel()
	var disk smallDisk
	disk.free.Store(ampleBytes)
	inBubble(t, disk.adjust, func(t *testing.T, c *cluster) {
		c.leaveN3Behind(t)
		content, _ := c.nodes[c.leader()].fake.ExportBytes(t.Context())
		disk.free.Store(smallMarks.Needed(content * 3 / 2)) // enough for the file alone
		c.start(2)
		await.Pass(3 * time.Minute)
		want := &NoSpaceError{Free: disk.free.Load(), Needed: smallMarks.Needed(content + restoredBytes(content))}
		if check := c.nodes[2].check("disk"); check.OK || check.Detail != want.Error() || disk.exports.Load() != 0 {
			t.Fatalf("%+v after %d exports, want %v", check, disk.exports.Load(), want)
		}

		disk.free.Store(want.Needed)
		c.settle()
		c.holdsBig(t, 200)
		if check := c.nodes[2].check("disk"); !check.OK || disk.exports.Load() != 1 {
			t.Errorf("%+v after %d exports", check, disk.exports.Load())
		}
	})
}

// Another program fills the disk.
func TestRestoreStopsBeforeTheDiskIsFull(t *testing.T) {
	t.Parallel()
	var disk smallDisk
	disk.free.Store(ampleBytes)
	disk.duringRestore.Store(smallMarks.Full + 1)
	inBubble(t, disk.adjust, func(t *testing.T, c *cluster) {
		c.leaveN3Behind(t)
		c.start(2)
		await.Pass(3 * time.Minute)
		dir := filepath.Join(c.dir, "n3")
		hasSnapshot, err := c.nodes[2].snapshots.HasReceived()
		note, noteErr := damage.Noted(dir)
		if err = errors.Join(err, noteErr); err != nil || hasSnapshot || note != nil || disk.exports.Load() != 1 || c.nodes[2].check("disk").OK {
			t.Fatalf("snapshot: %v, damage: %v, exports: %d, %+v, %v", hasSnapshot, note, disk.exports.Load(), c.nodes[2].check("disk"), err)
		}

		disk.duringRestore.Store(0)
		disk.free.Store(ampleBytes)
		c.settle()
		c.holdsBig(t, 200)
	})
}

// The snapshot of a repair is all that the node has, so it must stay.
func TestStartSaysHowMuchSpaceItsSnapshotNeeds(t *testing.T) {
	t.Parallel()
	var disk smallDisk
	disk.free.Store(ampleBytes)
	inBubble(t, disk.adjust, func(t *testing.T, c *cluster) {
		c.leaveN3Behind(t)
		c.markDamaged(t, 2, damage.ErrLog)
		if err := c.mend(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		disk.free.Store(smallMarks.Full + 1)
		short, ok := errors.AsType[*NoSpaceError](c.open(2))
		if _, err := os.Stat(filepath.Join(c.dir, "n3", "damaged.json")); !ok || err == nil {
			t.Fatalf("the start has failed with %v, and the marker of damage gives %v", short, err)
		}
		disk.free.Store(short.Needed)
		c.start(2)
		c.holdsBig(t, 200)
	})
}
