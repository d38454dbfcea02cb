package tail

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
)

// growingRuns is a [Reader] of runs that all have the same events.
type growingRuns struct {
	Reader
	events []event.Record
}

func (g *growingRuns) Records(_ context.Context, _ event.RunID, from event.Offset, _, _ int) (event.Page, error) {
	return event.Page{Records: g.events[from:], Tail: event.Offset(len(g.events))}, nil
}

// The text that tails share is limited for all runs together, and every tail still gets each event.
func TestNewestEventsOfManyRuns(t *testing.T) {
	t.Parallel()
	all, runs := new(sharedBuffers), make([]*sharedBuffer, 2000)
	for i := range runs {
		for range 2 {
			runs[i] = all.join(event.RunID(fmt.Sprint("r", i)), &frameNDJSON)
		}
	}
	g := &growingRuns{}
	for at := range event.Offset(40) {
		g.events = append(g.events, event.Record{Offset: at, Raw: fmt.Appendf(nil, `{"n":%1000d}`, at)})
		kept := 0
		for _, n := range runs {
			s, err := n.upTo(t.Context(), g, uint64(at)+1, at)
			if err != nil || s == nil || !bytes.Equal(s.after(at), append(g.events[at].Raw, '\n')) {
				t.Fatalf("event %d: %v, %v", at, s, err)
			}
			kept += cap(s.text)
		}
		if kept > 2*allBuffersBytes {
			t.Fatalf("%d runs keep %d bytes after event %d", len(runs), kept, at)
		}
	}
	for _, n := range runs {
		all.leave(n)
		all.leave(n)
	}
	if len(all.all) != 0 || all.runs.Load() != 0 {
		t.Errorf("%d runs are left, counted as %d", len(all.all), all.runs.Load())
	}
}
