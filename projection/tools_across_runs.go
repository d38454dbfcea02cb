package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// One run makes a call, and a later run can decide about it, stream it again, or give it its result. This file selects the calls
// of a thread's tool history that concern one run, so that a reader of that run need not get all the others.

// laterUse says that a run has continued a call of an earlier run.
type laterUse struct {
	run        string // as in [toolsFold.run]
	isStreamed bool
	startedAt  event.Offset // if isStreamed
}

// useInRun records that the current run continues a call, and returns that record. It is nil if this run has made the call.
func (t *toolsFold) useInRun(c *toolCall) *laterUse {
	if c.run == t.run {
		return nil
	}
	if last := len(c.laterUses) - 1; last < 0 || c.laterUses[last].run != t.run {
		c.laterUses = append(c.laterUses, laterUse{run: t.run})
		t.bytes += len(t.run)
	}
	return &c.laterUses[len(c.laterUses)-1]
}

// noteOtherResults sets continuesEarlierRun if a list of messages has a result for a call that the run has not made. Only the
// results after the last message with the role after count, because a list can repeat the whole history.
func (t *toolsFold) noteOtherResults(messages []byte, after string) {
	if t.run != "" || t.forTally || t.continuesEarlierRun {
		return // only the history of one run needs this
	}
	list := scan.Elements(messages)
	for m, ok := list.Next(); ok; m, ok = list.Next() {
		switch textOf(m, "role") {
		case after:
			t.continuesEarlierRun = false
		case "tool":
			t.continuesEarlierRun = t.continuesEarlierRun || t.byID[textOf(m, "toolCallId")] == nil
		}
	}
}

// CallSelection selects calls from a tool history, and says in which form they are written.
type CallSelection struct {
	// Brief leaves out the results, as [AppendBrief] does.
	Brief bool
	// Runs keeps only the calls that one of these runs has made or continued.
	Runs []event.RunID
}

// Append appends the selected calls of a tool history that has the runs of a thread.
func (s CallSelection) Append(dst []byte, tools Fold) []byte {
	wanted := make(map[string]bool, len(s.Runs))
	for _, run := range s.Runs {
		wanted[jsonbytes.Quote(string(run))] = true
	}
	t := tools.(*toolsFold)
	calls := slices.DeleteFunc(slices.Clone(t.list), func(c *toolCall) bool {
		return !wanted[c.run] && !slices.ContainsFunc(c.laterUses, func(u laterUse) bool { return wanted[u.run] })
	})
	return t.appendCalls(dst, calls, s.Brief)
}

// RelatedCalls are the calls that a run shares with other runs of its thread.
type RelatedCalls struct {
	run   string
	own   *toolsFold
	all   *toolsFold // nil: no other run was read
	calls []*toolCall
}

// NewRelatedCalls begins with the tool history of the run alone.
func NewRelatedCalls(run event.RunID, tools Fold) *RelatedCalls {
	return &RelatedCalls{run: jsonbytes.Quote(string(run)), own: tools.(*toolsFold)}
}

// NeedsEarlierRuns reports whether the run resumes an interrupt, or has a result for a call that it has not made.
func (r *RelatedCalls) NeedsEarlierRuns() bool { return r.own.continuesEarlierRun }

// NeedsLaterRuns reports whether a call that the run has made or continued has not succeeded. A later run can replace any other
// result, for example in a retry.
func (r *RelatedCalls) NeedsLaterRuns() bool {
	return slices.ContainsFunc(r.own.list, func(c *toolCall) bool { return r.own.outcome(c) != event.CallSucceeded }) ||
		slices.ContainsFunc(r.calls, func(c *toolCall) bool { return r.all.outcome(c) != event.CallSucceeded })
}

// Select takes the related calls from the tool history of the run's branch or thread. They replace those of an earlier Select.
func (r *RelatedCalls) Select(tools Fold) {
	r.all, r.calls = tools.(*toolsFold), nil
	for _, c := range r.all.list {
		isRelated := slices.ContainsFunc(c.laterUses, func(u laterUse) bool { return u.run == r.run || c.run == r.run })
		if !isRelated && c.run == r.run {
			// A later run can close a call without naming it, as when it uses its id for another tool.
			own := r.ownCall(c)
			isRelated = own != nil && r.own.outcome(own) != r.all.outcome(c)
		}
		if isRelated {
			r.calls = append(r.calls, c)
		}
	}
}

// ownCall returns the same call in the run's own history, where it can have another id. It is nil if the run has not streamed it.
func (r *RelatedCalls) ownCall(c *toolCall) *toolCall {
	startedAt := c.started.offset
	if c.run != r.run {
		at := slices.IndexFunc(c.laterUses, func(u laterUse) bool { return u.run == r.run && u.isStreamed })
		if at < 0 {
			return nil
		}
		startedAt = c.laterUses[at].startedAt
	}
	if at, found := slices.BinarySearchFunc(r.own.list, startedAt, compareStart); found {
		return r.own.list[at]
	}
	return nil
}

func compareStart(c *toolCall, offset event.Offset) int { return int(c.started.offset) - int(offset) }

// AppendJSON appends the array of the related calls. Those that the run has streamed have the field ownCallId.
func (r *RelatedCalls) AppendJSON(dst []byte, brief bool) []byte {
	dst = append(dst, '[')
	for i, c := range r.calls {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = r.all.appendCall(dst, c, brief)
		if own := r.ownCall(c); own != nil {
			dst = append(jsonbytes.AppendField(dst[:len(dst)-1], "ownCallId", jsonbytes.OrEmpty(own.id)), '}')
		}
	}
	return append(dst, ']')
}

// SetCallOutcome fills in what has become of an interrupt's call, by the tool history of a branch. It changes nothing if the
// interrupt has no call, or is not on that branch. Of a list of reviewed calls, the first one that may have had an effect counts.
func SetCallOutcome(interrupt *event.ListedInterrupt, tools Fold) {
	t := tools.(*toolsFold)
	r := t.outcomes.requests[interruptKeyOf(interrupt.InterruptID)]
	if r == nil || r.run != jsonbytes.Quote(string(interrupt.RunID)) || len(r.subjects) == 0 {
		return
	}
	at := 0
	if textOf(interrupt.Interrupt.Interrupt, "toolCallId") == "" {
		at = max(0, slices.IndexFunc(r.subjects, func(s subject[string]) bool { return mayHaveEffect(t.outcomes.outcome(s.call)) }))
	}
	if c := t.byID[r.subjects[at].call]; c != nil {
		interrupt.CallOutcome, interrupt.ResultRunID = t.outcome(c), event.RunID(jsonbytes.GoString([]byte(c.resultRun)))
	}
}

// HasDeniedCall reports whether a tool history has a call with the outcome [event.CallDenied].
func HasDeniedCall(tools Fold) bool {
	t := tools.(*toolsFold)
	return slices.ContainsFunc(t.list, func(c *toolCall) bool { return t.outcome(c) == event.CallDenied })
}

// CorrectDenials changes the tool history of a branch. A denied call gets its outcome from that of the thread, if its tool may have
// run there.
func CorrectDenials(branch, thread Fold) {
	type start struct {
		run    string
		offset event.Offset
	}
	b, t := branch.(*toolsFold), thread.(*toolsFold)
	effects := make(map[start]*callFacts) // the id of a call can differ between the two
	for _, c := range t.list {
		if mayHaveEffect(t.outcome(c)) {
			effects[start{c.run, c.started.offset}] = t.outcomes.facts(jsonbytes.KeyOf(c.id))
		}
	}
	for _, c := range b.list {
		if facts := effects[start{c.run, c.started.offset}]; facts != nil && b.outcome(c) == event.CallDenied {
			*b.outcomes.facts(jsonbytes.KeyOf(c.id)) = *facts
		}
	}
}

func mayHaveEffect(outcome event.CallOutcome) bool {
	return outcome == event.CallSucceeded || outcome == event.CallFailed || outcome == event.CallInterrupted
}
