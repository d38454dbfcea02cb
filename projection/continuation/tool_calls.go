package continuation

import (
	"slices"

	"github.com/runlog/runlog/projection"
)

// This file matches the tool steps of earlier runs to the tool calls that a run may have to execute.
//
// For example, run 1 makes the call c1 and asks for approval. Run 2 resumes that interrupt, begins the step "tool:c1#1", and fails.
// Run 2 "was reopened": its interrupt is open again. Run 3, the "present" run, resumes it once more, so it "shares an interrupt" with
// run 2. It must continue that step instead of repeating it.
//
// The id in the step's name is not enough for the match, because models use ids again. So calls are looked up in transcripts.
// There, a call has a unique ID, and the model's id as its OriginalID.

// toolFinder does the matching.
type toolFinder struct {
	*interruptHistory
	*transcriptCache
	replayedCalls map[*Run]map[string]bool // the calls that each replayed run has made itself
}

// findTools returns the tool steps that the present run continues, one for each call. journals has the records of the earlier runs.
func findTools(log Log, history *interruptHistory, journals []*journal) ([]*step, error) {
	f := &toolFinder{history, newTranscriptCache(log), map[*Run]map[string]bool{}}
	for _, j := range journals {
		if j.isReplayed {
			f.replayedCalls[j.run] = j.madeCalls
		}
	}
	tools := f.toolSteps(journals)
	if len(tools) == 0 {
		return nil, f.err
	}
	calls := f.candidateCalls(tools)
	var steps []*step
	byCall := map[string]*step{}
	for _, tool := range tools {
		call := f.executedCall(tool, calls)
		if call == nil {
			continue
		}
		if byCall[call.ID] == nil {
			byCall[call.ID] = &step{call: call}
			steps = append(steps, byCall[call.ID])
		}
		tool.sameDecision = f.sameDecision(tool.run, call.ID) // true if runs 2 and 3 both approve c1
		byCall[call.ID].add(tool)
	}
	return steps, f.err
}

// candidateCalls returns the calls whose tools the present run may have to continue, as its own transcript has them.
func (f *toolFinder) candidateCalls(tools []part) (calls []projection.Call) {
	// The calls that interrupts name, such as c1.
	for _, in := range f.relevantInterrupts() {
		if in.callID != "" {
			calls = f.appendCandidate(calls, f.callOfInterrupt(in), f.isResumed(in))
		}
	}
	// The calls whose tools a reopened run has begun without a decision about them.
	for _, tool := range tools {
		if !f.wasReopened(tool.run) {
			continue
		}
		id, _ := callOf(tool.name)
		call := f.callMeantBy(tool.run, id)
		if len(f.decisionsAbout(f.decisions[tool.run], call.ID)) == 0 {
			calls = f.appendCandidate(calls, call, f.sharesInterrupt(tool.run))
		}
	}
	return calls
}

// appendCandidate appends the current form of a call that an earlier run saw. isResumed says that the present run resumes the
// interrupt to which the call belongs. Otherwise the call counts only if its id does not stand for a newer call by now.
func (f *toolFinder) appendCandidate(calls []projection.Call, old projection.Call, isResumed bool) []projection.Call {
	// The transcript is that up to the run before the present one. There, Reused says that a later call has the same OriginalID.
	current := projection.CallWithID(f.transcript(f.present.Follows), old.ID)
	current.OriginalID = old.OriginalID
	counts := isResumed || sameCall(old, current) && !current.Reused
	if !counts || slices.Contains(calls, current) {
		return calls
	}
	return append(calls, current)
}

// executedCall returns the element of calls that the tool step of an earlier run has executed, or nil.
func (f *toolFinder) executedCall(tool part, calls []projection.Call) *projection.Call {
	id, _ := callOf(tool.name)
	// The id in the step's name can be ambiguous. meant is the call that it stood for in the tool's run.
	meant := f.callMeantBy(tool.run, id)
	i := slices.IndexFunc(calls, func(c projection.Call) bool { return c.ID == meant.ID })
	// If the two runs resume different interrupts, an equal id is not enough: the name and the arguments must be equal, too.
	if i < 0 || !f.sharesInterrupt(tool.run) && !sameCall(meant, calls[i]) {
		return nil
	}
	return &calls[i]
}

// sameCall reports whether two calls have the same name and arguments. Equal ids are not enough: if a call without a result starts again
// with other arguments, the transcript keeps its id, but the tool must treat it as another call.
func sameCall(a, b projection.Call) bool {
	return a.Name == b.Name && equalJSON([]byte(a.Arguments), []byte(b.Arguments))
}
