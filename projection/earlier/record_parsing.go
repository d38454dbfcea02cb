package earlier

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// This file parses the step records of one earlier run, so that a later run can continue its steps. The main forms of a record are:
//
//	{"begin": NAME}                      the step has begun
//	{"step": NAME, "value": …}           it has succeeded
//	{"step": NAME, "error": "…"}         it has failed
//	{"step": NAME, "interrupted": true}  it was cut off
//	{"cancelled": NAME}                  the program has cancelled it
//	{"retry": NAME}                      its function begins another attempt
//
// The three forms with "step" are outcomes. A name is a path, such as "plan#1/tool:CALL_ID#1". Each part has a label and a number. The
// parts before the last one are the steps around it, and name its scope. A "tool" is a step that executes a model's tool call.

// recordKind is what a step record says.
type recordKind uint8

const (
	begin recordKind = iota
	cancel
	success
	failure
	interruption
)

func (k recordKind) isOutcome() bool { return k >= success }

// nameField returns the field of a record that has the step's name.
func (k recordKind) nameField() string {
	switch k {
	case begin:
		return "begin"
	case cancel:
		return "cancelled"
	}
	return "step"
}

// record is a step record without its content, which can be large.
type record struct {
	kind   recordKind
	name   string
	offset event.Offset
	refers event.Offset // the number of events directly before it that belong to it
	// result is the offset of the TOOL_CALL_RESULT that belongs to the outcome of a tool, or 0.
	result event.Offset
	// callInRun says that the step is a tool, and that this run had itself made the tool call.
	callInRun bool
	// undone says that the record is left out, so that its step runs again, if the later run has the same decision on the interrupt. See
	// [journal.markUndone].
	undone bool
	// final says that the failure came after the step's own function had returned; see [event.CodeResultNotStored].
	final bool
}

// journal has the step records of one run.
type journal struct {
	run     *Run
	records []*record
	noTools map[string]bool // steps whose names only look like those of tools
}

// readJournal reads the records of a run. Like the packages, it ignores records of unknown forms.
func readJournal(log Log, run *Run) (*journal, error) {
	j := &journal{run: run, noTools: map[string]bool{}}
	madeCalls, results := map[string]bool{}, map[string]event.Offset{}
	lastRetry := map[string]event.Offset{} // the last "retry" record of each step
	err := log.Read(run, 0, func(e event.Record) bool {
		if event.IsStepRecord(e.Raw) {
			content := scan.Member(e.Raw, "event")
			if name := textOf(content, "retry"); name != "" {
				lastRetry[name] = e.Offset
			} else if r := parseRecord(content, e.Offset); r != nil {
				if id, isTool := callOf(r.name); isTool {
					r.callInRun, r.result = madeCalls[id], results[id]
				}
				j.records = append(j.records, r)
			}
			return true
		}
		switch textOf(e.Raw, "type") {
		case "TOOL_CALL_START", "TOOL_CALL_CHUNK":
			madeCalls[textOf(e.Raw, "toolCallId")] = true
		case "TOOL_CALL_RESULT":
			results[textOf(e.Raw, "toolCallId")] = e.Offset
		}
		return true
	})
	j.records = slices.DeleteFunc(j.records, func(r *record) bool { return r.isForgotten(lastRetry) })
	j.markUndone()
	return j, err
}

// isForgotten reports whether r is a failure or a cancel, and a step around it has begun another attempt since. The failure of a
// tool stays, and so does a final one.
func (r *record) isForgotten(lastRetry map[string]event.Offset) bool {
	_, isTool := callOf(r.name)
	canBeForgotten := r.kind == cancel || r.kind == failure && !isTool && !r.final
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

// parseRecord returns nil if content has no known form.
func parseRecord(content []byte, at event.Offset) *record {
	for _, k := range []recordKind{begin, success, cancel} {
		name := textOf(content, k.nameField())
		if name == "" {
			continue
		}
		r := &record{kind: k, name: name, offset: at}
		switch {
		case k != success: // only the field "step" stands for several kinds
		case string(scan.Member(content, "interrupted")) == "true":
			r.kind = interruption
		case scan.IsString(scan.Member(content, "error")):
			r.kind = failure
			r.final = textOf(content, "code") == event.CodeResultNotStored && len(causeNamesOf(content)) == 0 && textOf(content, "runId") == ""
		case textOf(content, "result") != "":
			r.refers = min(1, at)
		default:
			emitted, _ := strconv.ParseUint(string(scan.Member(content, "emitted")), 10, 64) // otherwise there are none
			r.refers = min(event.Offset(emitted), at)
		}
		return r
	}
	return nil
}

// markUndone marks the records that a later run leaves out, so that their steps run again. These are the failures on which the program
// has not acted: no step of their scope began later, and no step around them has an outcome that stays. It also marks the cancels that
// such a failure or a cancelled tool has caused, because a step whose cancel is replayed never returns.
func (j *journal) markUndone() {
	wentOn := map[string]bool{}       // the scopes in which a later step has begun
	keepsOutcome := map[string]bool{} // the steps with an outcome that stays
	last := map[*record]bool{}        // the records on which nobody has acted
	cancelledTools := map[string]bool{}
	for _, r := range slices.Backward(j.records) {
		last[r] = !wentOn[scopeOf(r.name)] && !within(r.name, keepsOutcome)
		switch _, isTool := callOf(r.name); {
		case r.kind == begin:
			wentOn[scopeOf(r.name)] = true
		case r.kind == cancel:
			cancelledTools[r.name] = isTool
		case r.kind == failure && last[r] && !r.final:
			r.undone = true
		default:
			keepsOutcome[r.name] = true
		}
	}
	failedScopes := map[string]bool{}
	for _, r := range j.records {
		switch {
		case r.undone:
			failedScopes[scopeOf(r.name)] = true
		case r.kind == cancel && last[r]:
			r.undone = failedScopes[scopeOf(r.name)] || within(r.name, failedScopes) || within(r.name, cancelledTools)
		}
	}
}

// scopeOf returns the name of the step around a step. It is empty at the top.
func scopeOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

// within reports whether one of the steps around a step is in the set.
func within(name string, set map[string]bool) bool {
	for name = scopeOf(name); name != ""; name = scopeOf(name) {
		if set[name] {
			return true
		}
	}
	return false
}

// The beginnings of the names of tools. The TanStack AI adapter uses the second one if middleware can still change or hide
// the tool's output. Readers must never see the value of such a step.
const (
	toolPrefix   = "tool:"
	hiddenPrefix = "execute:"
)

// lastPart returns the name of a step without the steps around it.
func lastPart(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }

func hidesOutput(name string) bool { return strings.HasPrefix(lastPart(name), hiddenPrefix) }

// callOf returns the id of the call if the step has the name of a tool.
func callOf(name string) (id string, isTool bool) {
	numbered, isTool := strings.CutPrefix(lastPart(name), toolPrefix)
	if !isTool {
		numbered, isTool = strings.CutPrefix(numbered, hiddenPrefix)
	}
	escaped, _, hasNumber := strings.Cut(numbered, "#")
	if !isTool || !hasNumber {
		return "", false
	}
	id, err := url.PathUnescape(escaped)
	return id, err == nil && id != ""
}

// inTool reports whether a step is a tool or inside one.
func (j *journal) inTool(name string) bool {
	for ; name != ""; name = scopeOf(name) {
		if _, isTool := callOf(name); isTool && !j.noTools[name] {
			return true
		}
	}
	return false
}
