package proptest

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var brokenClusters = flag.Bool("broken-clusters", false, "TestLawsCatchWhatIsBroken also runs the laws of the packages with clusters")

// TestLawsCatchWhatIsBroken switches off one mechanism at a time, in a copy of the source that only the
// compiler sees (go test -overlay). The law for that mechanism must then fail, because a law that cannot fail
// proves nothing. With nodes and real clients, other things can fail too. So there the law must also report
// the expected reason: a fenced host wrote, or a replay appended what the log already has.
func TestLawsCatchWhatIsBroken(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and runs the laws once per mechanism; left out with -short")
	}
	const ownHeartbeats, raftsHeartbeats = "func(raft.RPC)) { h.Matching.SetHeartbeatHandler(h.answer) }", "f func(raft.RPC)) { h.Matching.SetHeartbeatHandler(f) }"
	for _, c := range []struct{ mechanism, file, was, is, pkg, law, says string }{
		{"the fence", "fsm/apply_append.go", "case epoch != nil && *epoch != r.Epoch:", "case epoch != nil && *epoch > r.Epoch:", "./proptest", "TestMachineAgreesWithModel", ""},
		{"the duplicate check", "fsm/tx_producer.go", "p.ref.Epoch == p.known.Epoch && p.ref.Seq <= p.known.LastSeq", "false", "./proptest", "TestMachineAgreesWithModel", ""},
		{"the expiry's re-check of the tail", "fsm/apply_lease.go", "r.Epoch != epoch || r.Tail != tail || r.Ended()", "r.Epoch != epoch || r.Ended()", "./proptest", "TestMachineAgreesWithModel", ""},
		{"the expiry's re-check of the epoch", "fsm/apply_lease.go", "r.Epoch != epoch || r.Tail != tail || r.Ended()", "r.Tail != tail || r.Ended()", "./proptest", "TestMachineAgreesWithModel", ""},
		{"the fence, over nodes and real clients", "fsm/apply_append.go", "case epoch != nil && *epoch != r.Epoch:", "case epoch != nil && *epoch > r.Epoch:", "./proptest", "TestTakeoverUnseen", "and got <nil>"},
		{"the step records", "client/steps/task.go", "\tcase t.past.outcome != nil:", "\tcase false:", "./proptest", "TestStepsContinueUnseen", "ran again after it had finished"},
		{"the fence, for steps", "fsm/apply_append.go", "case epoch != nil && *epoch != r.Epoch:", "case epoch != nil && *epoch > r.Epoch:", "./proptest", "TestStepsContinueUnseen", "a replaced host has written"},
		{"the withdrawal", "client/steps/events.go", "event.WithdrawnKey: true", "event.WithdrawnKey: false", "./proptest", "TestStepsContinueUnseen", "differs from the uninterrupted run"},
		{"the alignment", "event/alignment/place.go", "\tcase it.class == classLive:", "\tcase true:\nreturn a.append(it)\ncase it.class == classLive:", "./proptest", "TestTakeoverUnseen", "expected the tail at"},
		{"the alignment's cut of a delta", "event/alignment/place.go", "if read == nil {\n\t\t\treturn a.append(it)", "if read == nil {\nit.done = 0\nreturn a.append(it)", "./event/alignment", "TestAlignmentLaw", ""},
		{"the alignment's comparison of fields", "event/alignment/place.go", "a.own); differs {", "a.own); differs && false {", "./event/alignment", "TestDifferenceIsFound", "with another"},
		{"the alignment's comparison of texts", "event/alignment/place.go", "if !bytes.Equal(left[:n], seg.text[:n]) {", "if !bytes.Equal(nil, nil) {", "./event/alignment", "TestDifferenceIsFound", "with another delta"},
		{"the alignment's check of a text's end", "event/alignment/place.go", "within(bound, it *item) error {", "within(bound, it *item) error {\nreturn nil", "./event/alignment", "TestDifferenceIsFound", "cut short"},
		{"the answering of heartbeats beside Raft", "raftlog/transport/heartbeats.go", ownHeartbeats, raftsHeartbeats, "./raftlog", "TestNothingIsLostInElections", "the term goes down"},
		{"the answering of heartbeats, before a power cut", "raftlog/transport/heartbeats.go", ownHeartbeats, raftsHeartbeats, "./raftlog", "TestHeartbeatDuringVote", "an acknowledged append is lost"},
		{"the lessor's gap rule", "lease/lessor.go", "if sound && elapsed > 0 {", "if elapsed > 0 {", "./lease", "TestLessorAgainstModel", ""},
		{"the skipping of what was applied", "fsm/apply.go", "if l.Index <= m.applied.get() {", "if false {", "./fsm", "TestReplayAfterCrash", ""},
	} {
		t.Run(c.mechanism, func(t *testing.T) {
			t.Parallel()
			overlay := breakSource(t, c.file, c.was, c.is)
			if !*brokenClusters && (c.pkg == "./proptest" || c.pkg == "./raftlog") {
				t.Skip("takes long; make prop-broken runs it")
			}
			out, err := runLaw(overlay, c.pkg, c.law)
			if err == nil {
				t.Fatalf("%s holds without %s", c.law, c.mechanism)
			}
			if !strings.Contains(out, "--- FAIL: "+c.law) || !strings.Contains(out, c.says) {
				t.Fatalf("%s did not fail as it should, by saying %q: %s", c.law, c.says, out)
			}
		})
	}
}

// breakSource replaces a text in a copy of a file, and returns the path of the overlay for go test.
func breakSource(t *testing.T, file, was, is string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", filepath.FromSlash(file)))
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Count(string(source), was) != 1 {
		t.Fatalf("%s no longer says %q once: say here how the mechanism is switched off now", file, was)
	}
	dir := t.TempDir()
	broken := filepath.Join(dir, "broken.go")
	if err := os.WriteFile(broken, []byte(strings.Replace(string(source), was, is, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: broken}})
	if err != nil {
		t.Fatal(err)
	}
	list := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(list, overlay, 0o644); err != nil {
		t.Fatal(err)
	}
	return list
}

// runLaw runs one test with an overlay, and returns its output.
func runLaw(overlay, pkg, law string) (string, error) {
	// A seed does not decide the order of goroutines. So a law about elections can miss a fault in one attempt.
	args := []string{"test", "-vet=off", "-overlay", overlay, "-count=5", "-failfast", "-run", "^" + law + "$", pkg}
	if pkg != "./raftlog" { // its tests have their own seeds
		args = append(args, "-rapid.checks=300", "-rapid.nofailfile", "-rapid.shrinktime=1s")
	}
	if pkg == "./proptest" {
		args = append(args, "-schedules=3")
	}
	cmd := exec.Command("go", args...)
	cmd.Dir = ".."
	out, err := cmd.CombinedOutput()
	return string(out), err
}
