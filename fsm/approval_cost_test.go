package fsm

import (
	"context"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
)

// Before a node proposes a decision, it reads only the interrupts that the decision names.
func TestCostOfADecisionIsIndependentOfOlderInterrupts(t *testing.T) {
	allocationsAfter := func(approvals int) float64 {
		m := openCurrent(t)
		defer m.close(t)
		for i := range approvals {
			m.addInterrupt(t, fmt.Sprint("q", i))
			m.mustAppend(t, event.RunID(fmt.Sprint("ends-", i)), approving(fmt.Sprint("q", i)), `{"type":"RUN_FINISHED"}`)
		}
		m.addInterrupt(t, "last")
		m.flushNow(t)
		started := ev(t, approving("last"))
		admit := func(ctx context.Context, fold func(context.Context) error) error { return fold(ctx) }
		return testing.AllocsPerRun(20, func() {
			if run, err := m.InterruptedRun(t.Context(), "t", "last"); err != nil || run.RunID != "asks-last" {
				t.Fatalf("the interrupted run is %+v, %v", run, err)
			}
			if _, err := m.ReviewDecisions(t.Context(), "t", "resumes", &started, admit); err != nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := allocationsAfter(3), allocationsAfter(300); many > 2*few {
		t.Errorf("a decision takes %.0f allocations after 3 approvals, and %.0f after 300", few, many)
	}
}
