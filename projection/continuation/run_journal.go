package continuation

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// If a run resumes an interrupt and fails, the next run that resumes it continues its steps. This file reads the step records of one
// such earlier run, and marks the failures that the later run tries again.
//
// An outcome is the record with which a step ends. A cancel is the record that says that the program has cancelled a step. A
// scope is the function that has called a step. A "tool" is a step that executes a model's tool call. A record is "undone" if
// the later run leaves it out, so that its step runs again.

// journal has the step records of one run.
type journal struct {
	run     *Run
	records []*record
	noTools map[string]bool // steps whose names only look like those of tools; tool_steps.go finds them

	hasGraph  bool            // LangGraph has stored a record
	madeCalls map[string]bool // the ids of the tool calls that the run has made

	input []byte // of its RUN_STARTED

	isReplayed bool // the present run keeps outcomes as a retry of this run would: see kept_outcomes.go
}

// readJournal reads the records of a run. Like runlog's client libraries, it ignores records of unknown forms.
func readJournal(log Log, run *Run) (*journal, error) {
	reader := journalReader{
		madeCalls: map[string]bool{}, results: map[string]event.Offset{}, lastRetry: map[string]event.Offset{}, held: map[string]*record{},
	}
	err := log.Read(run, 0, func(e event.Record) bool {
		if event.IsStepRecord(e.Raw) {
			reader.addStepRecord(e)
		} else {
			reader.addEvent(e)
		}
		return true
	})
	j := &journal{run: run, noTools: map[string]bool{}, hasGraph: reader.hasGraph, madeCalls: reader.madeCalls, input: reader.input}
	j.records = slices.DeleteFunc(reader.records, func(r *record) bool { return r.isForgotten(reader.lastRetry) })
	j.markUndone()
	return j, err
}

// journalReader has what the events of a run have said so far.
type journalReader struct {
	records   []*record
	madeCalls map[string]bool         // by the id of the tool call
	results   map[string]event.Offset // of each call's last TOOL_CALL_RESULT
	lastRetry map[string]event.Offset // of each step's last "retry" record
	held      map[string]*record      // the success of each tool whose call has no result yet
	hasGraph  bool
	input     []byte
}

func (jr *journalReader) addStepRecord(e event.Record) {
	content := scan.Field(e.Raw, "event")
	if name := textOf(content, "retry"); name != "" {
		jr.lastRetry[name] = e.Offset
		return
	}
	r := parseRecord(content, e.Offset)
	if r == nil {
		return
	}
	jr.hasGraph = jr.hasGraph || strings.HasPrefix(r.name, "%graph") || scan.Field(content, "graph") != nil
	if id, isTool := callOf(r.name); isTool {
		// tool_steps.go needs these to tell real tools from other steps, and continued_steps.go to fetch a tool's result.
		r.callInRun, r.resultOffset = jr.madeCalls[id], jr.results[id]
		if r.kind == success && r.resultOffset == 0 {
			jr.held[id] = r
		}
	}
	jr.records = append(jr.records, r)
}

func (jr *journalReader) addEvent(e event.Record) {
	switch textOf(e.Raw, "type") {
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
		jr.madeCalls[textOf(e.Raw, "toolCallId")] = true
	case "RUN_STARTED":
		jr.input = slices.Clone(scan.Field(e.Raw, "input"))
	case "TOOL_CALL_RESULT":
		id := textOf(e.Raw, "toolCallId")
		jr.results[id] = e.Offset
		// A hook can have masked the value in the record. So this event is the tool's result, and that value is not.
		if r := jr.held[id]; r != nil {
			r.resultOffset = e.Offset
			delete(jr.held, id)
		}
	}
}

// isForgotten reports whether r is a failure or a cancel, and a step around it has begun another attempt since. The failure of a
// tool stays. So does a final failure: the function has had its effect, and only its result could not be stored.
func (r *record) isForgotten(lastRetry map[string]event.Offset) bool {
	canBeForgotten := r.kind == cancel || r.kind == failure && !isToolStep(r.name) && !r.isFinal
	if !canBeForgotten {
		return false
	}
	for outer := scopeOf(r.name); outer != ""; outer = scopeOf(outer) {
		if lastRetry[outer] > r.offset {
			return true
		}
	}
	return false
}

// markUndone marks the records that a later run leaves out, so that their steps run again. These are the failures on which the
// program has not acted: no step of their scope began later, and no step around them has an outcome that stays. For example, if
// "charge" fails and the run ends, "charge" runs again. If the agent has gone on with "send-invoice", the failure stays.
//
// It also marks the cancels that such a failure or a cancelled tool has caused, because a step whose cancel is replayed never
// returns. In both passes, within reports whether a step around the named one is in a set.
func (j *journal) markUndone() {
	unhandled, cancelledTools := j.undoUnhandledFailures()
	failedScopes := map[string]bool{}
	for _, r := range j.records {
		switch {
		case r.undone:
			failedScopes[scopeOf(r.name)] = true
		case r.kind == cancel && unhandled[r]:
			// A step beside it or beside an outer step has failed, or a tool around it was cancelled.
			r.undone = failedScopes[scopeOf(r.name)] || within(r.name, failedScopes) || within(r.name, cancelledTools)
		}
	}
}

// undoUnhandledFailures is the first pass of [journal.markUndone], from the newest record to the oldest. It returns the records on
// which the program has not acted, and the names of the cancelled tools.
func (j *journal) undoUnhandledFailures() (unhandled map[*record]bool, cancelledTools map[string]bool) {
	unhandled, cancelledTools = map[*record]bool{}, map[string]bool{}
	hasLaterStep := map[string]bool{} // by scope
	keepsOutcome := map[string]bool{} // by step
	for _, r := range slices.Backward(j.records) {
		unhandled[r] = !hasLaterStep[scopeOf(r.name)] && !within(r.name, keepsOutcome)
		switch {
		case r.kind == begin:
			hasLaterStep[scopeOf(r.name)] = true
		case r.kind == cancel:
			cancelledTools[r.name] = isToolStep(r.name)
		case r.kind == failure && unhandled[r] && !r.isFinal:
			r.undone = true
		default:
			keepsOutcome[r.name] = true
		}
	}
	return unhandled, cancelledTools
}

// inTool reports whether a step is a tool or inside one.
func (j *journal) inTool(name string) bool {
	for ; name != ""; name = scopeOf(name) {
		if isToolStep(name) && !j.noTools[name] {
			return true
		}
	}
	return false
}
