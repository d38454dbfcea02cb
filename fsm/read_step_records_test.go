package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/test/tier"
)

// writeSteps writes a run in which each step streams so many deltas of a size, and then stores its record.
func writeSteps(t testing.TB, m *machine, steps, deltas, size int) {
	m.do(t, batch(t, "r", `{"type":"RUN_STARTED"}`, `{"type":"TEXT_MESSAGE_START","messageId":"m"}`))
	delta := `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"` + strings.Repeat("x", size) + `"}`
	for i := range steps {
		record := fmt.Sprintf(`{"type":"RAW","source":"runlog.record","event":{"step":"model#%d","value":%d}}`, i+1, i)
		if r := m.do(t, batch(t, "r", append(slices.Repeat([]string{delta}, deltas), record)...))[0]; r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
}

// allStepRecords returns the number of step records of the run, and of the pages that have them.
func allStepRecords(t testing.TB, m *machine) (records, pages int) {
	for page := (reads.StepRecordPage{Tail: 1}); page.Next < page.Tail; pages++ {
		var err error
		if page, err = m.StepRecords(t.Context(), "r", page.Next, 1000, 4<<20); err != nil {
			t.Fatal(err)
		}
		records += len(page.Records)
	}
	return records, pages
}

func TestSearchForStepRecordsEndsAfterMuchText(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	writeSteps(t, m, 10, 1, 8<<20)
	if records, pages := allStepRecords(t, m); records != 10 || pages != 2 {
		t.Errorf("%d records in %d pages, want 10 in 2", records, pages)
	}
	page, more, err := m.ThreadStepRecords(t.Context(), "r", event.ThreadCursor{}, 1000, 4<<20)
	if err != nil || !more {
		t.Fatalf("the first page of the thread: more %t, %v", more, err)
	}
	rest, more, err := m.ThreadStepRecords(t.Context(), "r", page.Next, 1000, 4<<20)
	if err != nil || more || len(page.Records)+len(rest.Records) != 10 {
		t.Errorf("the thread has %d and %d records, more %t, %v", len(page.Records), len(rest.Records), more, err)
	}
}

// BenchmarkStepRecords reads the records of 1,000 steps from disk, as a new host does.
func BenchmarkStepRecords(b *testing.B) {
	for _, deltas := range []int{0, 300} {
		b.Run(fmt.Sprintf("deltas=%d", deltas), func(b *testing.B) {
			dir := b.TempDir()
			m := open(b, dir)
			writeSteps(b, m, 1000, deltas, 16)
			m.close(b)
			m = open(b, dir)
			defer m.close(b)
			b.ReportAllocs()
			for b.Loop() {
				if records, _ := allStepRecords(b, m); records != 1000 {
					b.Fatalf("%d records", records)
				}
			}
		})
	}
}
