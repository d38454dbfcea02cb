package fsm

import (
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
)

func TestDecisionThatWasReadVanishesWithItsRun(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	expect := func(want string) {
		t.Helper()
		v, err := m.Thread(t.Context(), "t", reads.ThreadQuery{})
		if err != nil || len(v.Interrupts) != 1 || string(v.Interrupts[0].Response) != want {
			t.Fatalf("%+v, %v; want the answer %q", v.Interrupts, err, want)
		}
	}
	m.do(t, batch(t, "asks", inThread("asks"), interruptedEnd("i")), batch(t, "answers", resumingStart("resolved", "i"), finished))
	expect(`{"for":"i"}`)
	expect(`{"for":"i"}`)
	m.do(t, command.DeleteRun{Run: "answers"})
	expect("")
}

func TestPendingInterruptsOfAllThreadsFollowFlushes(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	expect := func(want ...string) {
		t.Helper()
		for _, when := range []string{"before", "after"} {
			listed, _, err := m.Interrupts(t.Context(), event.InterruptQuery{}, func(event.ThreadID) bool { return true })
			var got []string
			for _, i := range listed {
				got = append(got, i.InterruptID)
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("%s the flush: %v, %v; want %v", when, got, err, want)
			}
			m.flushNow(t)
		}
	}
	m.do(t, batch(t, "first", inThread("first"), interruptedEnd("a")))
	m.flushNow(t)
	expect("a")
	m.do(t, batch(t, "second", resumingStart("resolved", "a"), interruptedEnd("b")))
	expect("b")
	m.restoreFrom(t, m)
	expect("b")
	m.do(t, command.DeleteRun{Run: "second"})
	expect()
}
