// Package corpus has the runs with which tests check events, projections and the archive. There are three kinds:
//
//   - ag-ui-golden.ndjson has short runs that were written for the corners of AG-UI.
//   - generated-runs.ndjson has random runs, some with the habits of real agents. "npm run golden" in test/agui writes it.
//   - real-runs.ndjson has recorded runs of real agents. It is not a part of the project. The tests use it if the variable
//     RUNLOG_CORPUS names its folder.
//
// Each line of these files is a [Run].
package corpus

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var (
	//go:embed ag-ui-golden.ndjson
	handMade []byte
	//go:embed generated-runs.ndjson
	generated []byte
)

// Run is a stream of events as an agent has sent it. It may break the rules of AG-UI, and may continue after its end.
type Run struct {
	Name   string
	Events []json.RawMessage
	// Messages is the transcript that the published client has computed. Generated runs have none.
	Messages json.RawMessage

	// The error of the published client's verifier is in one of these fields.
	VerifyError *string
	Verify      struct{ Error *string }
}

// Verified reports whether the verifier of the published client accepts the run.
func (r Run) Verified() bool { return r.VerifyError == nil && r.Verify.Error == nil }

// HandMade returns the runs that were written for the corners of AG-UI.
func HandMade(t testing.TB) []Run { return parse(t, handMade) }

// Generated returns the random runs.
func Generated(t testing.TB) []Run { return parse(t, generated) }

// IsGenerated reports whether a run with this name is one of [Generated].
func IsGenerated(name string) bool { return strings.HasPrefix(name, "generated-") }

// Recorded returns the runs of real agents, or nil if RUNLOG_CORPUS is not set. A test then gets a subtest that is skipped.
func Recorded(t testing.TB) []Run {
	t.Helper()
	dir := os.Getenv("RUNLOG_CORPUS")
	if dir == "" {
		if test, ok := t.(*testing.T); ok {
			test.Run("recorded runs", func(t *testing.T) { t.Skip("RUNLOG_CORPUS is not set, so only the project's own runs are tested") })
		}
		return nil
	}
	lines, err := os.ReadFile(filepath.Join(dir, "real-runs.ndjson"))
	if err != nil {
		t.Fatalf("RUNLOG_CORPUS must be the absolute path of the folder with the recorded runs: %v", err)
	}
	return parse(t, lines)
}

// OfAgents returns the generated runs and the recorded ones.
func OfAgents(t testing.TB) []Run {
	t.Helper()
	return append(Generated(t), Recorded(t)...)
}

// All returns the runs of all kinds.
func All(t testing.TB) []Run {
	t.Helper()
	return append(HandMade(t), OfAgents(t)...)
}

func parse(t testing.TB, lines []byte) (runs []Run) {
	t.Helper()
	for line := range bytes.Lines(lines) {
		var r Run
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatalf("line %d of a corpus: %v", len(runs)+1, err)
		}
		runs = append(runs, r)
	}
	if len(runs) == 0 {
		t.Fatal("a file of the corpus is empty")
	}
	return runs
}
