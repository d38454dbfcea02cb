package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/frames"
	"github.com/runlog/runlog/internal/test/tier"
)

// A machine that gets all entries uncompressed has the same results and state. No rule keeps the memory of a decompressed event.
func TestCompressionChangesNothing(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		m := l.follower("")
		defer m.close(t)
		for c := range l.draw(t, 200) {
			clear(l.entries.events)
			if results := m.doAt(c.entry.Time, c.entry.Commands...); !reflect.DeepEqual(results, c.results) {
				t.Fatalf("%v\ncompressed: %s\nplain:      %s", c, asJSON(c.results), asJSON(results))
			}
		}
		m.requireStateOf(t, l)
	})
}

// Compressed and other events follow each other in any order. They are read from memory, segments, a snapshot and the archive.
func TestCompressedEventsKeepTheirBytes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m, _ := archiving(t)
	want := []string{started}
	m.do(t, batch(t, "r", started))
	for i, sizes := range [][]int{{9000}, {1, 9000, 9000, 1, 1}, {70_000, 1, 30_000, 7000, 30_000}, {1}, {400_000, 400_000, 1}} {
		var raws []string
		for _, size := range sizes {
			raws = append(raws, fmt.Sprintf(`{"type":"CUSTOM","name":"\ud83d","value":[12345678901234567890,"%*d"]}`, size, len(want)+len(raws)))
		}
		m.do(t, frames.Compress(largeBytes, batch(t, "r", raws...), batch(t, "r", raws...))...)
		want = slices.Concat(want, raws, raws)
		if m.requireRun(t, "r", want); i%2 == 0 {
			m.flushNow(t)
		}
	}
	m.do(t, batch(t, "r", finished))
	want = append(want, finished)
	other := open(t, "")
	defer other.close(t)
	other.restoreFrom(t, m)
	for from := range want {
		if !slices.Equal(other.raws(t, "r", event.Offset(from)), want[from:]) {
			t.Errorf("the events from %d on differ", from)
		}
	}
	m.archiveAll(t)
	m.doMaintenance(t)
	m.requireRun(t, "r", want)
}

func TestFlushStoresTheFrameOfTheLog(t *testing.T) {
	t.Parallel()
	m := openCurrent(t)
	defer m.close(t)
	c := batch(t, "r", started, said("m", randomBase64(9000))).Compress(frames.OfEvent)
	m.do(t, c)
	m.flushNow(t)
	r := must(m.state.ReadRun("r"))
	defer r.Close()
	if segment := must(badgerdb.Get(r.Txn, append(stored.LogKey(stored.KeySegment, r.Run.SID), make([]byte, 8)...))); !bytes.Contains(segment, c.Frame(1)) {
		t.Error("the event was compressed again")
	}
}

// A page that ends inside a segment leaves that in a cache. It must not outlive its run or its store.
func TestUnfinishedSegmentIsNeverStale(t *testing.T) {
	t.Parallel()
	write := func(letter string) (*machine, []string) {
		m := openCurrent(t)
		t.Cleanup(func() { m.close(t) })
		events := append([]string{started}, slices.Repeat([]string{said("m", strings.Repeat(letter, 2000))}, 20)...)
		events = append(events, finished)
		m.do(t, batch(t, "r", events...))
		m.flushNow(t)
		m.requireRun(t, "r", events)
		return m, events
	}
	m, _ := write("a")
	other, want := write("b") // under the same key
	other.do(t, batch(t, "later", started))
	m.restoreFrom(t, other)
	m.requireRun(t, "r", want)
	m.do(t, command.DeleteRun{Run: "r"})
	if _, err := m.Records(context.Background(), "r", 7, 7, 1<<20); !errors.Is(err, event.ErrRunDeleted) {
		t.Errorf("after the deletion: %v", err)
	}
}

// The frame of a small append keeps its entry in memory until the flush.
func TestOverlayCountsTheEntriesOfItsFrames(t *testing.T) {
	t.Parallel()
	m := openCurrent(t)
	defer m.close(t)
	m.do(t, batch(t, "r", started).Compress(frames.OfEvent), batch(t, "absent", said("m", randomBase64(300_000))))
	m.state.Mu.RLock()
	defer m.state.Mu.RUnlock()
	if got := m.state.Active.Bytes; got < 400_000 {
		t.Errorf("the overlay counts %d bytes", got)
	}
}
