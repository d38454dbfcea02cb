package mutation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const root = "../.."

// switches replace a text of the product. The new text behaves like the old one, unless off returns true.
var switches = []struct{ file, was, is string }{
	{"fsm/internal/rules/run_append.go", "case epoch != nil && *epoch != r.Epoch:", `case epoch != nil && (*epoch > r.Epoch || *epoch < r.Epoch && !off("fence")):`},
	{"fsm/internal/project/reader.go", "fold.Apply(r)", `if kind != projection.KindTranscript || r.Epoch == s.Run.Epoch || !off("transcripts keep earlier epochs") { fold.Apply(r) }`},
	{"fsm/internal/rules/run_producer.go", "p.ref.Seq <= p.known.LastSeq", `p.ref.Seq <= p.known.LastSeq && !off("duplicate check")`},
	{"fsm/internal/rules/run_lease_expiry.go", "r.Epoch != epoch || r.Tail != tail ||", `r.Epoch != epoch && !off("expiry checks the epoch") || r.Tail != tail && !off("expiry checks the tail") ||`},
	{"fsm/apply.go", "if l.Index <= m.applied.get() {", `if l.Index <= m.applied.get() && !off("applied entries are skipped") {`},
	{"client/steps/step_call.go", "\tcase t.history.outcome != nil:", `case t.history.outcome != nil && !off("step records"):`},
	{"client/steps/events.go", "event.WithdrawnKey: true", `event.WithdrawnKey: !off("withdrawal")`},
	{"event/alignment/match.go", "\tcase it.class == classLive:", `case off("alignment"): return a.append(it); case it.class == classLive:`},
	{"event/alignment/match_delta.go", "if read == nil {\n\t\t\treturn a.append(it)", `if read == nil { if off("alignment cuts a delta") { it.done = 0 }; return a.append(it)`},
	{"event/alignment/match_strict.go", "a.runIDs); differs {", `a.runIDs); differs && !off("alignment compares fields") {`},
	{"event/alignment/match_delta.go", "if !bytes.Equal(left[:n], seg.text[:n]) {", `if !bytes.Equal(left[:n], seg.text[:n]) && !off("alignment compares texts") {`},
	{"event/alignment/match_strict.go", "checkTextBefore(bound, it *item) error {", `checkTextBefore(bound, it *item) error { if off("alignment checks the end of a text") { return nil }`},
	{"raftlog/transport/heartbeats.go", "func(raft.RPC)) { h.Matching.SetHeartbeatHandler(h.respond) }", `f func(raft.RPC)) { if !off("own heartbeat handler") { f = h.respond }; h.Matching.SetHeartbeatHandler(f) }`},
	{"fsm/internal/rules/job_thread_queue.go", "if len(open) == 0 || !open[0].Queued() &&", `if off("the oldest run is next") { open = open[max(0, len(open)-1):] }; if len(open) == 0 || !open[0].Queued() &&`},
	{"fsm/stored/concurrency_limits.go", "return g != nil && g.usedSlots() >= limit.Max", `return g != nil && g.usedSlots() >= limit.Max && !off("Apply checks limits")`},
	{"raftlog/lease/window_extension.go", "p := l.windowPauses.ofHosts(o); p != nil", `p := l.windowPauses.ofHosts(o); p != nil && !off("a live host stops the window")`},
	{"raftlog/lease/crash_probe.go", "if o == nil || it.probed ||", `if o == nil || it.probed || off("a suspect that lives gives way") ||`},
	{"fsm/internal/state/retention.go", "stays := n.stays\n", `stays := n.stays; if off("retention keeps evidence") { stays = n.stayedBeforeEndings }` + "\n"},
	{"fsm/internal/rules/run_retention.go", "if tx.level < command.LevelEndings {", `if tx.level < command.LevelEndings || off("retention keeps evidence") {`},
	{"fsm/internal/rules/run_patch.go", "tx.announce(event.ChangeUpdated, r)", `if !off("a patch is a change") { tx.announce(event.ChangeUpdated, r) }`},
	{"raftlog/lease/lessor.go", "if sound && elapsed > 0 {", `if (sound || off("lessor ignores gaps")) && elapsed > 0 {`},
	{"gateway/flow/stale_node.go", "if stale() {", `if stale() && !off("a stale node dismisses readers") {`},
	{"raftlog/claim_assigner.go", "overtaken = heard != nil &&", `overtaken = heard != nil && !off("late calls of a claim are rejected") &&`},
	{"raftlog/peer_snapshot_sender.go", "return fmt.Errorf(\"offer a snapshot", `if off("an export needs an answer") { return nil }; return fmt.Errorf("offer a snapshot`},
	{"raftlog/peer_identity.go", "string(s.ID) != id {", `string(s.ID) != id && !off("the called node must answer") {`},
	{"raftlog/read_quorum_check.go", "if still <= len(voters)/2 {", `if still <= len(voters)/2 && !off("a witness completes a majority") {`},
	{"raftlog/read_quorum_check.go", "if still > len(voters)/2 {", `if still > len(voters)/2 || off("a round needs a majority") {`},
	{"raftlog/transport/batching.go", "if len(args.Entries) == 0 ||", `if len(args.Entries) == 0 || off("long messages") ||`},
	{"raftlog/failover/partitioned_leader.go", "starved := s.Starved != nil", `starved := !off("starved followers elect") && s.Starved != nil`},
	{"raftlog/failover/partitioned_leader.go", "!status.Exporting", `(!status.Exporting || off("an export causes no election"))`},
	{"raftlog/transport/follower_own_lag.go", "!p.installing.Load()", `(!p.installing.Load() || off("a restore causes no election"))`},
}

// mutations name the test that must fail without a mechanism. With nodes and real clients, other things can fail too. So
// there the test must also say the expected reason.
var mutations = []struct{ mechanism, pkg, test, says string }{
	{"late calls of a claim are rejected", "raftlog", "TestRunOfALivingHostReachesIt", "until a host ends"},
	{"fence", "proptest", "TestMachineAgreesWithModel", ""},
	{"fence", "proptest", "TestTakeoverAtAnyOffset", "is not fenced: its append returned <nil>"},
	{"fence", "proptest", "TestTakeoverUnseen", "and got <nil>"},
	{"fence", "proptest/sim", "TestSimulation", "a replaced host writes nothing"},
	{"transcripts keep earlier epochs", "proptest", "TestTakeoverAtAnyOffset", "serves another transcript"},
	{"transcripts keep earlier epochs", "proptest", "TestTakeoverUnseen", "serves another transcript"},
	{"a stale node dismisses readers", "test/lasting", "TestSickFollower", "is more than 35 s behind"},
	{"an export needs an answer", "test/lasting", "TestSickFollower", "work grows with the state"},
	{"the called node must answer", "test/lasting", "TestSickFollower", "all nodes reach each other"},
	{"a witness completes a majority", "raftlog", "TestReadsAreLinearizable", "a stale read"},
	{"a round needs a majority", "raftlog", "TestReadsAreLinearizable", "a stale read"},
	{"long messages", "test/lasting", "TestSickFollower", "work grows with time"},
	{"starved followers elect", "test/lasting", "TestSickLeader", "there were no appends"},
	{"an export causes no election", "raftlog", "TestLeaderStaysDuringASnapshot", "want term"},
	{"a restore causes no election", "raftlog", "TestLeaderStaysDuringASnapshot", "want term"},
	{"duplicate check", "proptest", "TestMachineAgreesWithModel", ""},
	{"expiry checks the tail", "proptest", "TestMachineAgreesWithModel", ""},
	{"expiry checks the epoch", "proptest", "TestMachineAgreesWithModel", ""},
	{"applied entries are skipped", "fsm", "TestReplayAfterCrash", ""},
	{"step records", "proptest/sim", "TestSimulation", "no finished step runs again"},
	{"a patch is a change", "proptest/sim", "TestSimulation", "a consumer's copy is exact"},
	{"withdrawal", "proptest/sim", "TestSimulation", "readers see no fault"},
	{"a suspect that lives gives way", "proptest/sim", "TestSimulation", "every run ends"},
	{"retention keeps evidence", "proptest/sim", "TestSimulation", "an effect that must not be repeated happens once"},
	{"the oldest run is next", "proptest", "TestClaimsKeepTheirLaws", "before its turn"},
	{"Apply checks limits", "proptest", "TestClaimsKeepTheirLaws", "beyond its limit"},
	{"a live host stops the window", "proptest", "TestClaimsKeepTheirLaws", "lost while a host was alive"},
	{"alignment", "proptest", "TestTakeoverUnseen", "expected the tail at"},
	{"alignment cuts a delta", "event/alignment", "TestAlignmentLaw", ""},
	{"alignment compares fields", "event/alignment", "TestDifferenceIsFound", "with another"},
	{"alignment compares texts", "event/alignment", "TestDifferenceIsFound", "with another delta"},
	{"alignment checks the end of a text", "event/alignment", "TestDifferenceIsFound", "cut short"},
	{"own heartbeat handler", "raftlog", "TestNothingIsLostInElections", "the term goes down"},
	{"own heartbeat handler", "raftlog", "TestHeartbeatDuringVote", "an acknowledged append is lost"},
	{"lessor ignores gaps", "lease", "TestLessorAgainstModel", ""},
}

// withSwitches returns the changed source files by their names.
func withSwitches(t *testing.T) map[string]string {
	t.Helper()
	sources := map[string]string{}
	for _, s := range switches {
		if sources[s.file] == "" {
			source, err := os.ReadFile(filepath.Join(root, s.file))
			if err != nil {
				t.Fatal(err)
			}
			sources[s.file] = string(source)
		}
		if strings.Count(sources[s.file], s.was) != 1 {
			t.Fatalf("%s no longer contains %q once: change the switch in test/mutation", s.file, s.was)
		}
		sources[s.file] = strings.Replace(sources[s.file], s.was, s.is, 1)
	}
	return sources
}

// TestSwitchesFitTheSource needs no compiler, so the first tier notices when the code of a mechanism has moved.
func TestSwitchesFitTheSource(t *testing.T) {
	var all strings.Builder
	for _, source := range withSwitches(t) {
		all.WriteString(source)
	}
	for _, m := range mutations {
		if !strings.Contains(all.String(), `off("`+m.mechanism+`")`) {
			t.Errorf("there is no switch for %q", m.mechanism)
		}
	}
}
