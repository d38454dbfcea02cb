package raftlog

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
)

// largeEvent returns an event of the largest size.
func largeEvent() []byte {
	const before, after = `{"type":"RAW","event":"`, `"}`
	return fmt.Appendf(nil, "%s%s%s", before, bytes.Repeat([]byte("x"), event.MaxEventBytes-len(before)-len(after)), after)
}

// While a member has an older version, no event is written that this version could not apply, or would not hide.
func TestEventsNeedTheirLevel(t *testing.T) {
	t.Parallel()
	command := func(c event.Command) []byte { return event.AppendCommand(nil, c) }
	record := []byte(`{"type":"RAW","source":"runlog.record","event":{"begin":"model#1"}}`)
	large, small := event.Event{Raw: largeEvent()}, event.Event{Raw: bytes.Repeat([]byte("x"), event.MaxBatchBytes)}
	for _, c := range []struct {
		command event.Command
		want    event.Level
	}{
		{&event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{large}}}, event.LevelAgentStreams},
		{&event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{small}}}, event.LevelRuns},
		{event.CreateRun{Run: "r", Started: &large}, event.LevelAgentStreams},
		{event.CreateRun{Run: "r", Started: &small}, event.LevelRuns},
		{&event.AppendRunStream{Run: "r", Messages: event.RunMessages{Events: []event.Event{large}}}, event.LevelAgentStreams},
		{event.DeleteRun{Run: "r"}, event.LevelRuns},
		{&event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{small, {Raw: record}}}}, event.LevelSteps},
		{&event.AppendRunStream{Run: "r", Messages: event.RunMessages{Events: []event.Event{{Raw: record}}}}, event.LevelSteps},
		{&event.OpenRunStream{Run: "r", Messages: event.RunMessages{Events: []event.Event{{Raw: event.Wrap(nil, 1, record)}}, Seqs: []uint64{1}}}, event.LevelSteps},
	} {
		if b := command(c.command); exceeds(b, c.want) || !exceeds(b, c.want-1) {
			t.Errorf("%T: the first level that accepts it is not %d", c.command, c.want)
		}
	}
}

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
