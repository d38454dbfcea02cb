package raftlog

import (
	"testing"

	"github.com/runlog/runlog/event"
)

func TestInterruptsWaitForTheLevelOfTheirTerms(t *testing.T) {
	t.Parallel()
	for term, level := range map[string]event.Level{`"runlog.needs":"write"`: event.LevelRetries, `"runlog.expects":"approval"`: event.LevelLifetimes} {
		asks, err := event.ParseEvent([]byte(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","metadata":{` + term + `}}]}}`))
		if err != nil {
			t.Fatal(err)
		}
		command := event.AppendCommand(nil, &event.Append{Batch: event.Batch{Run: "r", Events: []event.Event{asks}}})
		if !exceeds(command, level-1) || exceeds(command, level) {
			t.Errorf("%s must need level %d", term, level)
		}
	}
}
