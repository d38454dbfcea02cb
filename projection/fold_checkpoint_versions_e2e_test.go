//go:build e2e

package projection

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/internal/test/release"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// Two commits with the same version of a fold must write the same checkpoints. The earlier code gets today's inputs, so the
// script that comes with a corrected rule shows the difference.
func TestChangedFoldHasNewVersion(t *testing.T) {
	runs := runsToCompare(t)
	input, err := json.Marshal(runs)
	if err != nil {
		t.Fatal(err)
	}
	today := checkpointsIn(t, "..", input)
	raised := strings.TrimSpace(string(outputOf(t, ".", nil, "git", "log", "-1", "--format=%h", "--", "fold_checkpoint_versions.go")))
	for _, commit := range []string{raised, raised + "^", release.LastCommit(t)} { // the parent, because a commit can raise too few versions
		dir := release.Source(t, commit, "go.mod", "go.sum", "event", "internal", "projection")
		for kind, checkpoints := range checkpointsIn(t, dir, input) {
			for i, old := range checkpoints {
				if now := today[kind][i]; old[1] == now[1] && !bytes.Equal(old, now) {
					t.Errorf("raise %sVersion: commit %s computes another fold from\n%s", kind, commit, bytes.Join(runs[i], []byte("\n")))
					break
				}
			}
		}
	}
}

// The prompts of runs that began at level 15, 17, 18 or 19 must not change, so the code of the last release is the oracle. That
// code has passed this test with the releases before it.
func TestOlderTranscriptsAreThoseOfTheirReleases(t *testing.T) {
	runs := append(runsToCompare(t), chatsToCompare()...)
	input, err := json.Marshal(runs)
	if err != nil {
		t.Fatal(err)
	}
	dir := release.Source(t, release.LastCommit(t), "go.mod", "go.sum", "event", "internal", "projection")
	for _, kind := range []Kind{KindLevel15Transcript, KindLevel17Transcript, KindLevel18Transcript, KindTranscript} {
		released := checkpointsIn(t, dir, input, strconv.Itoa(int(kind)))[kind]
		for i, run := range runs {
			fold, present := New(kind), New(KindTranscript)
			for _, raw := range run {
				fold.Apply(event.Record{Raw: raw})
				present.Apply(event.Record{Raw: raw})
			}
			if EqualsOlder(present, kind) && !bytes.Equal(present.AppendJSON(nil), released[i]) {
				t.Fatalf("the present transcript cannot stand in for the %s of %s", kind, bytes.Join(run, []byte("\n")))
			}
			if got := fold.AppendJSON(nil); !bytes.Equal(got, released[i]) {
				t.Fatalf("%s: got %s\nwant %s\nfrom %s", kind, got, released[i], bytes.Join(run, []byte("\n")))
			}
		}
	}
}

// runsToCompare returns the events of each beginning of each script, of the other test runs, and of drawn runs.
func runsToCompare(t *testing.T) (runs [][][]byte) {
	add := func(run []event.Record) {
		var events [][]byte
		for _, r := range run {
			events = append(events, r.Raw)
		}
		runs = append(runs, events)
	}
	foldtest.EachScript(t, "testdata/script/*.txtar", func(_ *testing.T, lines []string) {
		var events []json.RawMessage
		for _, line := range lines {
			if !strings.HasPrefix(line, ">") {
				events = append(events, foldtest.Expand(line))
				add(foldtest.Records(events))
			}
		}
	})
	for _, r := range ownRuns(t) {
		add(r.Records)
	}
	for _, r := range corpus.HandMade(t) {
		add(foldtest.Records(r.Events))
	}
	for seed := range 1000 {
		add(rapid.Custom(foldtest.AnyRun).Example(seed))
	}
	return runs
}

// chatsToCompare returns the events of each small chat with two calls, and of a part of those with three.
func chatsToCompare() (chats [][][]byte) {
	const step = 41
	for _, style := range resultStyles {
		plans := slices.Collect(smallChats(2, style))
		for part := range slices.Chunk(slices.Collect(smallChats(3, style)), step) {
			plans = append(plans, part[0])
		}
		for _, plan := range plans {
			lines := linesOfRuns(playChat(plan, KindLevel18Transcript))
			chats = append(chats, bytes.Split(bytes.TrimSpace(lines), []byte("\n")))
		}
	}
	return chats
}

// checkpointsIn returns the checkpoints that the module in a folder writes.
func checkpointsIn(t *testing.T, module string, input []byte, args ...string) (checkpoints map[Kind][][]byte) {
	program, err := filepath.Abs("testdata/checkpointer/main.go")
	if err == nil {
		err = json.Unmarshal(outputOf(t, module, input, append([]string{"go", "run", program}, args...)...), &checkpoints)
	}
	if err != nil {
		t.Fatal(err)
	}
	return checkpoints
}

func outputOf(t *testing.T, dir string, input []byte, command ...string) []byte {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(input), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v", command, err)
	}
	return out
}
