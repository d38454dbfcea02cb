package continuation

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/projection"
)

// The scenarios are in gateway/internal/apitest/earlier_steps_test.go, where the real state machine accepts the runs.

type memoryLog map[*Run][]string

func (l memoryLog) Read(r *Run, from event.Offset, f func(event.Record) bool) error {
	for at := from; at < r.Tail && f(event.Record{Offset: at, Raw: []byte(l[r][at])}); {
		at++
	}
	return nil
}

func (l memoryLog) Transcript(*Run) (projection.Fold, error) {
	return projection.New(projection.KindTranscript), nil
}

// findAfter returns what a run continues after another run with the same decision has stored these records.
func findAfter(records ...string) (reads.EarlierSteps, error) {
	const started = `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"ok","status":"resolved"}]}}`
	interrupted := &Run{ID: "a", Status: event.StatusWaiting, Tail: 1}
	failed := &Run{ID: "b", Follows: interrupted, Status: event.StatusLost, Resumes: true, Tail: event.Offset(1 + len(records))}
	present := &Run{ID: "r", Follows: interrupted, Status: event.StatusRunning, Resumes: true, Tail: 1}
	log := memoryLog{interrupted: {`{"type":"RUN_FINISHED","outcome":{"interrupts":[{"id":"ok"}]}}`}, failed: {started}, present: {started}}
	for _, r := range records {
		log[failed] = append(log[failed], `{"type":"RAW","source":"runlog.record","event":`+r+`}`)
	}
	return Find(log, []*Run{interrupted, failed, present}, present)
}

func TestFailureInAnEarlierAttemptDoesNotStay(t *testing.T) {
	t.Parallel()
	attempt := []string{`{"begin":"pay#1"}`, `{"begin":"pay#1/card#1"}`, `{"step":"pay#1/card#1","error":"busy"}`}
	found, err := findAfter(slices.Concat(attempt, []string{`{"retry":"pay#1","error":"busy"}`}, attempt, []string{`{"step":"pay#1","error":"busy"}`})...)
	if err != nil || len(found.Steps) != 2 {
		t.Fatal(found.Steps, err)
	}
	for _, r := range slices.Concat(found.Steps[0].Records, found.Steps[1].Records) {
		if textOf(r.Event, "begin") == "" {
			t.Errorf("the second answer gets %s", r.Event)
		}
	}
}

// An event counts each time that the result contains it. So a small run cannot cause a huge result.
func TestFindLimitsItsResult(t *testing.T) {
	t.Parallel()
	records := []string{`"` + strings.Repeat("x", 1<<20) + `"`}
	for i := range 64 {
		name := strings.Repeat("s", i+1)
		records = append(records, `{"begin":"`+name+`#1"}`, `{"step":"`+name+`#1","emitted":99999999999}`)
	}
	if found, err := findAfter(records[:21]...); err != nil || len(found.Steps) != 10 {
		t.Errorf("%d steps, %v", len(found.Steps), err)
	}
	if _, err := findAfter(records...); !errors.Is(err, event.ErrTooLarge) {
		t.Error(err)
	}
}

// Whatever the records are, the result is JSON, and each step has only records with its name.
func FuzzFind(f *testing.F) {
	f.Add(`{"begin":"tool:c#1"}`, `{"step":"tool:c#1/s#1","error":""}`, `{"step":"tool:c#1","result":"json"}`)
	f.Add(`{"cancelled":"a#1/tool:c#1"}`, `{"step":"a#1/tool:c#1","value":{}}`, `{"begin":"/"}`)
	f.Add(`{"begin":"execute:c#1"}`, `{"step":"execute:c#1","emitted":-1}`, `{"begin":"tool:%22#"}`)
	f.Fuzz(func(t *testing.T, a, b, c string) {
		if !json.Valid([]byte(a)) || !json.Valid([]byte(b)) || !json.Valid([]byte(c)) {
			return
		}
		found, err := findAfter(a, b, c)
		if _, jsonErr := json.Marshal(found.Steps); err != nil || jsonErr != nil {
			t.Fatal(err, jsonErr)
		}
		for _, s := range found.Steps {
			for _, r := range s.Records {
				if name := parseRecord(r.Event, 0).name; !strings.HasPrefix(name, s.Name) {
					t.Fatalf("%s has a record of %s", s.Name, name)
				}
			}
		}
	})
}
