package fsm

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// TestThreadRecordsBehindPurgedRuns: if the first runs of a thread were purged, a new reader continues directly at the
// first remaining run. When a reader no longer waits, its search ends.
func TestThreadRecordsBehindPurgedRuns(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	const gone = 30
	for n := range gone + 2 {
		id := event.RunID(fmt.Sprint("r", n))
		m.do(t, batch(t, id, inThread(id), finished))
	}
	m.do(t, keepRuns(2))
	m.flushNow(t)
	for n := range gone {
		var c command.Command = command.PurgeRun{Run: event.RunID(fmt.Sprint("r", n)), Newer: gone}
		if n%3 == 0 {
			c = command.DeleteRun{Run: event.RunID(fmt.Sprint("r", n))}
		}
		if r := m.do(t, c)[0]; r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	page, err := m.ThreadRecords(t.Context(), "t", event.ThreadCursor{}, 3, 1<<20)
	if err != nil || len(page.Records) != 3 || page.Records[0].Run != "r30" || page.Next != (event.ThreadCursor{Ordinal: gone + 1, Offset: 1}) {
		t.Errorf("%+v, %v", page, err)
	}
	var purged *event.ThreadPurged
	if _, err = m.ThreadRecords(t.Context(), "t", event.ThreadCursor{Ordinal: 1, Offset: 1}, 3, 1<<20); !errors.As(err, &purged) || purged.Next.Ordinal != gone {
		t.Errorf("amid a purged run: %v", err)
	}
	left, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.ThreadRecords(left, "t", event.ThreadCursor{}, 3, 1<<20); !errors.Is(err, context.Canceled) {
		t.Errorf("nobody waits any more: %v", err)
	}
}
