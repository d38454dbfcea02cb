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

// TestTakeoverOfRecordedRuns is [TestTakeoverAtAnyOffset] for the runs of real agents. The expected messages are those
// that the published AG-UI client has computed, in the order of the run's last snapshot.
func TestTakeoverOfRecordedRuns(t *testing.T) {
	t.Parallel()
	runs := corpus.Recorded(t)
	if runs == nil {
		t.Skip("RUNLOG_CORPUS is not set")
	}
	events := agentrun.Corpus(t)
	for i, run := range runs {
		t.Run(run.Name, func(t *testing.T) {
			script := runScript{events: events[run.Name], grammar: event.GrammarLenient}
			// The published client takes all missing ids for one, so its messages are wrong for such a run.
			if gjson.GetBytes(run.Messages, "#").Int() == gjson.GetBytes(run.Messages, `#(id!="")#|#`).Int() {
				script.expected = projections{transcriptView: resultsAfterCalls(inSnapshotOrder(run.Messages, events[run.Name]))}
			}
			if err := checkEveryOffset(t, script, uint64(i)); err != nil {
				t.Fatal(err)
			}
			t.Log(script.offsets(), "offsets")
		})
	}
}

// inSnapshotOrder sorts messages by the last MESSAGES_SNAPSHOT. In the recordings, the messages that it lacks come after it.
func inSnapshotOrder(transcript []byte, events []event.Event) []gjson.Result {
	var order []gjson.Result
	for _, e := range events {
		if e.Header.Type == event.TypeMessagesSnapshot {
			order = gjson.GetBytes(e.Raw, "messages.#.id").Array()
		}
	}
	position := func(message gjson.Result) int {
		if at := slices.IndexFunc(order, func(id gjson.Result) bool { return id.Str == message.Get("id").Str }); at >= 0 {
			return at
		}
		return len(order)
	}
	messages := gjson.ParseBytes(transcript).Array()
	slices.SortStableFunc(messages, func(a, b gjson.Result) int { return position(a) - position(b) })
	return messages
}

// resultsAfterCalls moves each tool message behind the message with its call, where docs/reference/events.md promises it.
// After a MESSAGES_SNAPSHOT, the published client can have it at the end of the transcript.
func resultsAfterCalls(transcript []gjson.Result) string {
	var groups [][]string // a message, and the results of its calls
	groupOfCall := map[string]int{}
	for _, message := range transcript {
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
