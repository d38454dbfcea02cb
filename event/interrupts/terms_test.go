package interrupts

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
)

func TestExpiresAt(t *testing.T) {
	t.Parallel()
	noon := event.Time(time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC).UnixMilli())
	for value, want := range map[string]event.Time{
		`"2030-01-02T12:00:00Z"`: noon, `"2030-01-02T12:00:00.5Z"`: noon + 500, `"2030-01-02T12:00:00.123456"`: noon + 123,
		`"2030-01-02 13:30:00+01:30"`: noon, `"2030-01-02T07:00-0500"`: noon, `"2030-01-02T14:00:00\u002b02"`: noon,
		`"20300102T120000Z"`: noon, `"2030-01-02 12:00:00 UTC"`: noon, `"1893585600"`: 0,
		`"2030-01-02"`: noon - 12*3600_000, `"1970-01-01T00:00:00Z"`: 1, `"tomorrow"`: 0, `null`: 0, `1893585600`: 0,
	} {
		if got := TermsOf([]byte(`{"expiresAt":` + value + `}`)).ExpiresAt; got != want {
			t.Errorf("%s: got %d, want %d", value, got, want)
		}
	}
}

// If the decisions are unambiguous, the cluster checks the same ones that a host in Go reads. Its parser ignores the case of names, and
// keeps the last of two fields.
func FuzzPlainDecisions(f *testing.F) {
	const yes = `{"interruptId":"q","status":"resolved"}`
	for _, input := range []string{
		`{"resume":[` + yes + `]}`, `{"resume":[],"resume":[` + yes + `]}`, `{"Resume":[` + yes + `]}`, `{"re\u0073ume":[` + yes + `]}`, `{"resume":null}`,
		`{"resume":[{"interruptId":"q","status":"cancelled","status":"resolved"}]}`, `{"resume":[{"interruptId":"q","status":"yes"}]}`, `{"reſume":[` + yes + `]}`,
	} {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		e, err := event.ParseEvent([]byte(`{"type":"RUN_STARTED","input":` + input + `}`))
		var read struct {
			Input struct {
				Resume []struct{ InterruptID, Status string }
			}
		}
		if err != nil || e.Header.Type != event.TypeRunStarted || !HasPlainDecisions(&e) || json.Unmarshal(e.Raw, &read) != nil {
			return
		}
		var checked []event.DecisionRef
		if d := e.Header.Dialogue; d != nil {
			checked = d.Decisions
		}
		if len(checked) != len(read.Input.Resume) {
			t.Fatalf("the cluster checks %v, and a host reads %v", checked, read.Input.Resume)
		}
		for i, a := range read.Input.Resume {
			if checked[i].Cancelled != (a.Status == string(event.InterruptCancelled)) {
				t.Fatalf("the cluster checks %v, and a host reads %v", checked[i], a)
			}
		}
	})
}
