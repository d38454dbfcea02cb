package raftlog

import (
	"testing"

	"github.com/runlog/runlog/event"
)

// Large proposals leave enough room for small ones.
func TestAdmissionOfLargeProposals(t *testing.T) {
	t.Parallel()
	a := admission{maxCommands: 100, maxBytes: 64 << 20}
	large := 0
	for a.enter(1, event.MaxEventBytes+100) == nil {
		large++
	}
	if large != 2 {
		t.Errorf("%d large proposals at once", large)
	}
	for range 50 {
		if err := a.enter(1, 100<<10); err != nil {
			t.Fatal(err)
		}
		defer a.leave(1, 100<<10)
	}
	for range large {
		a.leave(1, event.MaxEventBytes+100)
	}
	if err := a.enter(1, event.MaxEventBytes+100); err != nil {
		t.Errorf("after the others: %v", err)
	}
}
