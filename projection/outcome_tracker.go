package projection

import (
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
)

// outcomeTracker follows the tool calls of a thread through its runs. K identifies a call.
//
// It takes the decisions from the runs' inputs, and not from the stored interrupts, which forget a decision when they reopen.
type outcomeTracker[K comparable] struct {
	calls    map[K]*callFacts
	requests map[interruptKey]*request[K] // the newest interrupt with each id
	inRun    []attendedCall[K]            // the calls that the current run can execute
}

// interruptKey is the hash of an interrupt's id. It is stored.
type interruptKey uint64

// request is an interrupt with the calls that it concerns.
type request[K comparable] struct {
	run      string // that has raised it, in the form of [toolsFold.run]
	subjects []subject[K]
	siblings []K // the other open calls of that run, which the run with the decision can execute, too
}

// subject is a call that an interrupt is about.
type subject[K comparable] struct {
	call     K
	role     subjectRole
	position int // in the interrupt's list of reviewed calls, if the role is subjectReviewed
}

// subjectRole says what a decision means for a call. The numbers are stored.
type subjectRole uint8

const (
	subjectOfInput    subjectRole = 0 // the interrupt does not say that it asks for an approval
	subjectOfApproval subjectRole = 1
	subjectReviewed   subjectRole = 2 // one of several calls, each of which can get its own verdict
	subjectEnclosing  subjectRole = 3 // it runs the subagent that has made the reviewed calls, and goes on after any decision
	subjectOfLabel    subjectRole = 4 // a program has labelled the interrupt as an approval, which binds it to nothing
)

// attendedCall is a call that the current run has streamed, or has taken on with a decision.
type attendedCall[K comparable] struct {
	call       K
	isStreamed bool
	verdict    verdict // of this run's decision about it
}

// decision is an entry of a run's input.resume.
type decision struct {
	interrupt interruptKey
	verdict   verdict
	reviewed  []verdict // by the position of the reviewed calls, if the payload has a verdict for each
}

// runEnd is what the terminal event of a run says about calls.
type runEnd[K comparable] struct {
	kind    endKind
	pending []K // the calls that a success leaves to the frontend. If it names none, these are all that the run has streamed
	raised  []raisedInterrupt[K]
}

// endKind is how a run has ended. The numbers are stored.
type endKind uint8

const (
	notEnded     endKind = 0
	endCutOff    endKind = 1 // it has failed, is lost or was cancelled
	endSuccess   endKind = 2
	endInterrupt endKind = 3
	endUnhosted  endKind = 4 // it was lost before any host had got it
)

// raisedInterrupt is an interrupt of a RUN_FINISHED.
type raisedInterrupt[K comparable] struct {
	interrupt interruptKey
	subjects  []subject[K]
	// reviewsOtherCalls says that it lists calls that its run has not streamed, as when a graph raises an undecided interrupt again.
	reviewsOtherCalls bool
}

// facts returns those of a call, and adds the call if it is new.
func (t *outcomeTracker[K]) facts(call K) *callFacts {
	if t.calls[call] == nil {
		put(&t.calls, call, new(callFacts))
	}
	return t.calls[call]
}

// outcome returns that of a call. It changes nothing, so readers can share a fold.
func (t *outcomeTracker[K]) outcome(call K) event.CallOutcome {
	if c := t.calls[call]; c != nil {
		return c.outcome()
	}
	return event.CallOpen
}

// beginRun records the decisions with which a run begins, and returns the calls that they are about.
func (t *outcomeTracker[K]) beginRun(decisions []decision) (decided []K) {
	t.inRun = t.inRun[:0]
	var siblings []K
	for _, d := range decisions {
		r := t.requests[d.interrupt]
		if r == nil {
			continue
		}
		for _, s := range r.subjects {
			c, v := t.facts(s.call), d.verdictFor(s.role, s.position)
			c.raise(s.role)
			c.decide(v)
			c.isExpected = true
			t.inRun, decided = append(t.inRun, attendedCall[K]{call: s.call, verdict: v}), append(decided, s.call)
		}
		siblings = append(siblings, r.siblings...)
	}
	if len(siblings) == 0 {
		return decided
	}
	var seen map[K]bool // the interrupts of one run have the same siblings
	for _, call := range decided {
		put(&seen, call, true)
	}
	for _, call := range siblings {
		if c := t.facts(call); !seen[call] && c.result == noResult {
			c.isExpected = true
			t.inRun = append(t.inRun, attendedCall[K]{call: call})
		}
		put(&seen, call, true)
	}
	return decided
}

func (d *decision) verdictFor(role subjectRole, position int) verdict {
	switch {
	case role == subjectEnclosing:
		return verdictUnclear
	case role == subjectReviewed && position < len(d.reviewed):
		return d.reviewed[position]
	}
	return d.verdict
}

// begin records that the current run streams a new call.
func (t *outcomeTracker[K]) begin(call K) {
	put(&t.calls, call, &callFacts{isExpected: true})
	t.inRun = append(t.inRun, attendedCall[K]{call: call, isStreamed: true})
}

// resume records that the current run streams a call of an earlier run again.
func (t *outcomeTracker[K]) resume(call K) {
	if at := slices.IndexFunc(t.inRun, func(a attendedCall[K]) bool { return a.call == call }); at >= 0 {
		t.inRun[at].isStreamed = true
		return
	}
	// The run has no decision about the call, so its model may have made it anew. An old denial does not keep it from running.
	c := t.facts(call)
	c.needsApproval, c.verdict, c.isExpected = false, noVerdict, true
	t.inRun = append(t.inRun, attendedCall[K]{call: call, isStreamed: true})
}

// abandon records that a new call has taken the id of one without a result.
func (t *outcomeTracker[K]) abandon(call K) {
	if c := t.calls[call]; c != nil {
		c.abandon()
		t.inRun = slices.DeleteFunc(t.inRun, func(a attendedCall[K]) bool { return a.call == call && a.verdict == noVerdict })
	}
}

// endRun records the end of the current run.
func (t *outcomeTracker[K]) endRun(run string, end *runEnd[K]) {
	switch end.kind {
	case notEnded:
		return
	case endUnhosted:
		t.takeBackDecisions()
		return
	}
	var stillOpen []K
	for _, a := range t.inRun {
		c := t.facts(a.call)
		if c.isExpected = end.leavesOpen(a); c.isExpected && c.result == noResult && end.kind == endInterrupt {
			stillOpen = append(stillOpen, a.call)
		}
	}
	for _, call := range end.pending {
		t.facts(call).isExpected = true
	}
	t.raise(run, end.raised, stillOpen)
	for _, a := range t.inRun {
		t.facts(a.call).endDecidingRun(a.verdict, end.kind != endCutOff)
	}
	t.inRun = t.inRun[:0]
}

// takeBackDecisions ends a run whose decisions have reached no host. Their calls wait again.
func (t *outcomeTracker[K]) takeBackDecisions() {
	for _, a := range t.inRun {
		if a.verdict != noVerdict {
			c := t.facts(a.call)
			c.waits, c.verdict = true, noVerdict
		}
	}
	t.inRun = t.inRun[:0]
}

// clone returns a tracker that changes independently. Requests never change, so both share them.
func (t *outcomeTracker[K]) clone() outcomeTracker[K] {
	c := outcomeTracker[K]{calls: make(map[K]*callFacts, len(t.calls)), requests: maps.Clone(t.requests), inRun: slices.Clone(t.inRun)}
	for call, facts := range t.calls { // in any order
		c.calls[call] = new(*facts)
	}
	return c
}

// leavesOpen reports whether a call can still get its result, although the end of its run does not name it.
func (end *runEnd[K]) leavesOpen(a attendedCall[K]) bool {
	switch end.kind {
	case endSuccess:
		return a.isStreamed && len(end.pending) == 0
	case endInterrupt:
		return a.verdict == noVerdict
	}
	return false
}

// raise records the interrupts of a run. stillOpen are the calls that it leaves without a result.
func (t *outcomeTracker[K]) raise(run string, raised []raisedInterrupt[K], stillOpen []K) {
	requests := make([]*request[K], len(raised))
	for i, r := range raised {
		requests[i] = &request[K]{run: run, subjects: r.subjects}
		replaced := t.requests[r.interrupt]
		if replaced == nil {
			continue
		}
		if r.reviewsOtherCalls {
			requests[i].subjects = replaced.subjects
		}
		for _, s := range replaced.subjects {
			if c := t.facts(s.call); c.waits {
				c.abandon()
			}
		}
	}
	for i, r := range requests {
		put(&t.requests, raised[i].interrupt, r)
		for _, s := range r.subjects {
			c := t.facts(s.call)
			c.raise(s.role)
			c.waits, c.isExpected, c.verdict = true, true, noVerdict
		}
	}
	siblings := slices.DeleteFunc(stillOpen, func(call K) bool { return t.facts(call).waits })
	for _, r := range requests {
		r.siblings = siblings
	}
}

// withCalls returns the end of a run with other keys for its calls. It leaves out the calls for which convert has none.
func withCalls[K, L comparable](end *runEnd[K], convert func(K) (L, bool)) runEnd[L] {
	out := runEnd[L]{kind: end.kind}
	for _, call := range end.pending {
		// An unknown call stays in the list, because an empty list would mean all calls.
		converted, _ := convert(call)
		out.pending = append(out.pending, converted)
	}
	for _, r := range end.raised {
		raised := raisedInterrupt[L]{interrupt: r.interrupt, reviewsOtherCalls: r.reviewsOtherCalls}
		for _, s := range r.subjects {
			if converted, ok := convert(s.call); ok {
				raised.subjects = append(raised.subjects, subject[L]{converted, s.role, s.position})
			}
		}
		out.raised = append(out.raised, raised)
	}
	return out
}
