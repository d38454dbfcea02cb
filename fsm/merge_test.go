package fsm

import (
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// TestWrittenOnce: if an ended run has one segment, it is not written again. If it has several, they are written once
// more as one.
func TestWrittenOnce(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.do(t, event.CreateRun{Run: "one"}, event.CreateRun{Run: "two"})
	m.flushNow(t)
	m.do(t, batch(t, "one", started, custom(1), finished), batch(t, "two", started))
	m.flushNow(t)
	m.do(t, batch(t, "two", custom(2), finished), batch(t, "whole", started, custom(3), finished))
	m.flushNow(t)
	c := newChores(&m.flusher)
	for c.Step(c.MergeEnded) {
	}
	for _, kind := range []byte{stored.KeyUnmerged, stored.KeyMerged, stored.KeySegment} {
		for run, want := range map[event.RunID]int{
			"one":   map[byte]int{stored.KeySegment: 1}[kind],
			"two":   map[byte]int{stored.KeyMerged: 2}[kind], // the segment, and the mark that it counts
			"whole": map[byte]int{stored.KeySegment: 1}[kind],
		} {
			r, err := m.state.ReadRun(run)
			if err != nil {
				t.Fatal(err)
			}
			keys, err := m.state.Store.AppendKeys(nil, stored.LogKey(kind, r.Run.SID), 10)
			if err != nil || len(keys) != want {
				t.Errorf("run %s has %d keys of kind %c, want %d: %v", run, len(keys), kind, want, err)
			}
			r.Close()
		}
	}
}
