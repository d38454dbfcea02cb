package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// If a run resumes an interrupt, starts a tool and fails, the interrupt opens again. The next run, the "present" run, must continue that
// tool's step instead of repeating it. This file matches the tool steps of the earlier runs to the present run's tool calls. A step's name
// has the id of its call, but that is not enough, because models use ids again. So the calls are looked up in transcripts.
//
// For example, run 1 makes the call c1 and ends with an interrupt that asks for approval. Run 2 resumes the interrupt, begins the
// step "tool:c1#1", and fails. Run 2 "was reopened": its interrupt is open again. Run 3, the present run, resumes it once more,
// so it "shares an interrupt" with run 2, and must continue that step.
//
// A [journal] has the step records of one run, and a [part] has those of one step in one run. Run.Follows is the run before a
// run on its branch. A call's ID is unique in a transcript, and its OriginalID is the id that the model has given it.

// toolFinder does the matching, and caches the transcripts that it reads.
type toolFinder struct {
	*interruptHistory
	log         Log
	transcripts map[*Run]projection.Fold // by the last run of a branch. The key nil has the empty transcript
	err         error                    // of the first transcript that could not be read
}

// findTools returns the tool steps that the present run continues, one for each call. Only a tool for the call of a previous run
// counts, such as that of run 2 in the example. A tool for a call that its own run has made does not.
func findTools(log Log, history *interruptHistory, journals []*journal) ([]*step, error) {
	f := &toolFinder{interruptHistory: history, log: log, transcripts: map[*Run]projection.Fold{nil: projection.New(projection.KindTranscript)}}
	tools := f.toolsOfAll(journals)
	if len(tools) == 0 {
		return nil, f.err
	}
	calls := f.openCalls(tools)
	var steps []*step
	byCall := map[string]*step{}
	for _, p := range tools {
		call := f.executedCall(p, calls)
		if call == nil {
			continue
		}
		if byCall[call.ID] == nil {
			byCall[call.ID] = &step{call: call}
			steps = append(steps, byCall[call.ID])
		}
		// Record whether the earlier run had the same decision about this call as the present run, such as an approval.
		p.sameDecision = f.sameDecision(p.run, call.ID)
		byCall[call.ID].add(p)
	}
	return steps, f.err
}

// executedCall returns the element of calls that the tool step of an earlier run has executed, or nil.
func (f *toolFinder) executedCall(tool part, calls []projection.Call) *projection.Call {
	id, _ := callOf(tool.name)
	if !slices.ContainsFunc(calls, func(c projection.Call) bool { return c.ID == id || c.OriginalID == id }) {
		return nil // this saves reading a transcript
	}
	// The id in the step's name can be ambiguous. meant is the call that it stood for in the tool's run.
	meant := f.callMeantBy(tool.run, id)
	i := slices.IndexFunc(calls, func(c projection.Call) bool { return c.ID == meant.ID })
	// If the two runs resume different interrupts, an equal id is not enough: the name and the arguments must be equal, too.
	if i < 0 || !f.sharesInterrupt(tool.run) && !sameCall(meant, calls[i]) {
		return nil
	}
	return &calls[i]
}

// toolsOfAll is [toolFinder.toolsOf] for several runs. It leaves out the steps whose names only look like those of tools, and marks
// them in their journals.
func (f *toolFinder) toolsOfAll(journals []*journal) (tools []part) {
	for _, j := range journals {
		for _, p := range f.toolsOf(j) {
			id, _ := callOf(p.name)
			// The step of a tool is usually named "tool:<id>". It is "execute:<id>" if readers must not see the step's value. Such
			// a step is no tool if the transcripts have no call with that id.
			if hidesOutput(p.name) && f.wasReopened(j.run) && !f.callMeantBy(j.run, id).Known {
				j.noTools[p.name] = true // an agent can call its own step "execute:plan"
			} else {
				tools = append(tools, p)
			}
		}
	}
	return tools
}

// toolsOf returns a part for each tool of a journal whose call comes from a previous run.
func (f *toolFinder) toolsOf(j *journal) (tools []part) {
	seen := map[string]bool{}
	indexes := map[string]int{} // of each tool in tools
	for _, r := range j.records {
		// The first record of a tool decides whether the tool counts. callInRun says that j's own run has made the call.
		if isToolStep(r.name) && !seen[r.name] {
			seen[r.name] = true
			if !r.callInRun || f.hasFinishedEdit(j, r) {
				indexes[r.name] = len(tools)
				tools = append(tools, part{run: j.run, name: r.name})
			}
		}
		// A record belongs to its own step, and to each tool around that step.
		for name := r.name; name != ""; name = scopeOf(name) {
			if i, ok := indexes[name]; ok {
				tools[i].records = append(tools[i].records, r)
			}
		}
	}
	// Leave out the tools that have only begun, if the run has ended with an interrupt (StatusWaiting). Such a tool has raised
	// the interrupt. It waits, and was not cut off.
	return slices.DeleteFunc(tools, func(p part) bool {
		return j.run.Status == event.StatusWaiting && !slices.ContainsFunc(p.records, func(r *record) bool { return r.name == p.name && r.kind != begin })
	})
}

// hasFinishedEdit recognises a tool call that only looks as if the run had made it. If an approver edits the arguments, the run writes the
// older call again. hasFinishedEdit reports whether this has happened and the tool has succeeded. first is the tool's first record. If the
// older call already had a result, the same id starts a new call, so the result is false.
func (f *toolFinder) hasFinishedEdit(j *journal, first *record) bool {
	isSuccess := func(r *record) bool { return r.name == first.name && r.kind == success }
	// A record with a resultOffset is already the tool's outcome, and has its own TOOL_CALL_RESULT.
	if first.resultOffset != 0 || !f.wasReopened(j.run) || !slices.ContainsFunc(j.records, isSuccess) {
		return false
	}
	id, _ := callOf(first.name)
	call := f.callMeantBy(j.run, id)
	return slices.ContainsFunc(f.decisionsAbout(f.decisions[j.run], call.ID), decision.approves) &&
		!projection.CallWithID(f.transcript(j.run.Follows), call.ID).Answered
}

// openCalls returns the calls whose tools the present run may have to continue. These are the calls named by the interrupts that
// it resumes or that are open again, and the calls whose tools a reopened run has begun without a decision about them. It
// describes them as the branch before the present run has them.
func (f *toolFinder) openCalls(tools []part) (calls []projection.Call) {
	// original is a call as an earlier run saw it, and current is the call with that ID just before the present run. isResumed
	// says that the present run resumes the interrupt to which the call belongs.
	add := func(original projection.Call, isResumed bool) {
		current := projection.CallWithID(f.transcript(f.present.Follows), original.ID)
		current.OriginalID = original.OriginalID
		// Without isResumed, the call counts only if it is unchanged and no later call has reused its id. Otherwise the present
		// run means the newer call with this id.
		if (isResumed || sameCall(original, current) && !current.Reused) && !slices.Contains(calls, current) {
			calls = append(calls, current)
		}
	}
	for _, in := range f.relevantInterrupts() {
		if in.callID != "" {
			add(f.callOfInterrupt(in), f.isResumed(in))
		}
	}
	// A reopened run can also have begun tools for calls that none of its interrupts names. Add these calls, too.
	for _, p := range tools {
		if id, _ := callOf(p.name); f.wasReopened(p.run) {
			if call := f.callMeantBy(p.run, id); len(f.decisionsAbout(f.decisions[p.run], call.ID)) == 0 {
				add(call, f.sharesInterrupt(p.run))
			}
		}
	}
	return calls
}

// sameCall reports whether two calls have the same name and arguments. Equal ids are not enough: if a call without a result starts again
// with other arguments, the transcript keeps its id, but the tool must treat it as another call.
func sameCall(a, b projection.Call) bool {
	return a.Name == b.Name && equalJSON([]byte(a.Arguments), []byte(b.Arguments))
}

// maxTranscripts limits the transcripts in memory.
const maxTranscripts = 8

// transcript returns the transcript of the branch that ends with r. After an error it is empty.
func (f *toolFinder) transcript(r *Run) projection.Fold {
	if t := f.transcripts[r]; t != nil {
		return t
	}
	empty := f.transcripts[nil]
	if f.err != nil {
		return empty
	}
	t, err := f.log.Transcript(r)
	if f.err = err; err != nil {
		return empty
	}
	if len(f.transcripts) > maxTranscripts {
		f.transcripts = map[*Run]projection.Fold{nil: empty}
	}
	f.transcripts[r] = t
	return t
}
