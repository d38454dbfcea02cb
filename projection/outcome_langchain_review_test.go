package projection

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

// reviewOf returns the end of a run that asks to review calls of the tool "pay" with these arguments.
func reviewOf(interruptID string, arguments ...string) string {
	var requests []string
	for _, args := range arguments {
		requests = append(requests, `{"name":"pay","args":`+args+`}`)
	}
	message := `{"action_requests":[` + strings.Join(requests, ",") + `],"review_configs":[]}`
	return fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":%q,"message":%q}]}}`, interruptID, message)
}

func payment(id, arguments string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":%q,"toolCallName":"pay","delta":%q}`, id, arguments)
}

// allocationsToFold counts the allocations of a fold of events.
func allocationsToFold(kind Kind, events []string) float64 {
	return testing.AllocsPerRun(1, func() {
		fold := New(kind)
		for i, e := range events {
			fold.Apply(event.Record{Offset: event.Offset(i), Raw: []byte(e)})
		}
	})
}

func TestCostOfReviewsIsLinear(t *testing.T) {
	for name, eventsOf := range map[string]func(n int) []string{"many reviews": reviewedTurns, "one large review": largeReview} {
		for _, kind := range []Kind{KindTranscript, KindTools} {
			if few, many := allocationsToFold(kind, eventsOf(50)), allocationsToFold(kind, eventsOf(500)); many > 11*few {
				t.Errorf("%s, %v: ten times the calls take %.0f allocations instead of %.0f", name, kind, many, few)
			}
		}
	}
}

// reviewedTurns returns runs that each have the result of one call, and ask to review the next. The ids have an escape, so each
// look at one allocates.
func reviewedTurns(n int) (events []string) {
	for i := range n {
		events = append(events,
			fmt.Sprintf(`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i%d","status":"resolved","payload":{"type":"approve"}}]}}`, i-1),
			fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"r%d","toolCallId":"c\t%d","content":"paid"}`, i, i-1),
			payment(fmt.Sprint("c\t", i), `{"euros":1}`), reviewOf(fmt.Sprint("i", i), `{"euros":1}`))
	}
	return events
}

func largeReview(n int) []string {
	events, arguments := []string{`{"type":"RUN_STARTED"}`}, []string(nil)
	for i := range n {
		events = append(events, payment(fmt.Sprint("c", i), fmt.Sprintf(`{"euros":%d}`, i)))
		arguments = append(arguments, fmt.Sprintf(`{"euros": %d}`, i))
	}
	return append(events, reviewOf("i", arguments...))
}

// The index of the open calls finds the same calls as a comparison of each pair.
func TestReviewsMatchEqualCalls(t *testing.T) {
	t.Parallel()
	ids := rapid.SampledFrom([]string{"", "a", "b", "c"})
	calls := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Call {
		return Call{
			ID: ids.Draw(t, "id"), Name: rapid.SampledFrom([]string{"pay", "mail"}).Draw(t, "name"),
			Arguments: rapid.SampledFrom([]string{"", "{}", `{"a":1,"b":2}`, ` {"b":2.0,"a":1}`, `{"a":`}).Draw(t, "arguments"),
		}
	}), 0, 8)
	rapid.Check(t, func(t *rapid.T) {
		open, reviewed, named := calls.Draw(t, "open"), calls.Draw(t, "reviewed"), ids.Draw(t, "named")
		subjects, lacksSome := newReviewableCalls(open).match(reviewed, named)
		subjects = slices.DeleteFunc(subjects, func(s subject[string]) bool { return s.role != subjectReviewed })
		matches := 0
		for position, wanted := range slices.Backward(reviewed) {
			at := -1
			for i, c := range open {
				if (at < 0 || open[at].ID != named) && sameCall(c, wanted) {
					at = i
				}
			}
			if at < 0 {
				continue
			}
			if !slices.Contains(subjects, subject[string]{open[at].ID, subjectReviewed, position}) {
				t.Fatalf("%v lacks %q at %d", subjects, open[at].ID, position)
			}
			open, matches = slices.Delete(open, at, at+1), matches+1
		}
		if len(subjects) != matches || lacksSome != (matches < len(reviewed)) {
			t.Fatalf("%v, %t: want %d matches", subjects, lacksSome, matches)
		}
	})
}
