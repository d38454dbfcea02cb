//go:build soak

package proptest

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/internal/test/corpus"
)

// TestTakeoverOfRecordedRuns is [TestTakeoverAtAnyOffset] for the runs of real agents. The expected transcripts are those
// that the published AG-UI client has computed.
func TestTakeoverOfRecordedRuns(t *testing.T) {
	t.Parallel()
	runs := corpus.Recorded(t)
	if runs == nil {
		t.Skip("RUNLOG_CORPUS is not set")
	}
	events := agentrun.Corpus(t)
	for i, run := range runs {
		t.Run(run.Name, func(t *testing.T) {
			script := runScript{events: events[run.Name], grammar: event.GrammarLenient, expected: projections{transcriptView: resultsAfterCalls(run.Messages)}}
			if err := checkEveryOffset(t, script, uint64(i)); err != nil {
				t.Fatal(err)
			}
			t.Log(script.offsets(), "offsets")
		})
	}
}

// resultsAfterCalls moves each tool message behind the message with its call, where docs/reference/events.md promises it.
// After a MESSAGES_SNAPSHOT, the published client can have it at the end of the transcript.
func resultsAfterCalls(transcript []byte) string {
	var groups [][]string // a message, and the results of its calls
	groupOfCall := map[string]int{}
	for _, message := range gjson.ParseBytes(transcript).Array() {
		if i, ok := groupOfCall[message.Get("toolCallId").Str]; ok {
			groups[i] = append(groups[i], message.Raw)
			continue
		}
		for _, id := range message.Get("toolCalls.#.id").Array() {
			groupOfCall[id.Str] = len(groups)
		}
		groups = append(groups, []string{message.Raw})
	}
	return "[" + strings.Join(slices.Concat(groups...), ",") + "]"
}
