package projection

import "github.com/runlog/runlog/event"

// The outcome of a tool call says whether it has taken effect. This file has the rule, and the facts about one call that it needs.
// outcome_tracker.go collects these facts from run to run, for the tool history, the statistics and the prompts.
//
// The rule errs in one direction: if the events do not show what has happened, the call may have had its effect.

// resultKind is what a result says about its tool. The numbers are stored.
type resultKind uint8

const (
	noResult          resultKind = 0
	resultSucceeded   resultKind = 1
	resultFailed      resultKind = 2
	resultWithheld    resultKind = 3 // the tool has finished, but readers do not get its result
	resultDenial      resultKind = 4
	resultInterrupted resultKind = 5
)

// isReal reports whether the result is that of the tool, and does not only close its call.
func (k resultKind) isReal() bool { return k.isSuccess() || k == resultFailed }

func (k resultKind) isSuccess() bool { return k == resultSucceeded || k == resultWithheld }

// verdict is what a decision says about a call. The numbers are stored.
type verdict uint8

const (
	noVerdict       verdict = 0
	verdictApproves verdict = 1
	verdictUnclear  verdict = 2 // an input, or a payload that a host can take for a yes
	verdictDenies   verdict = 3
	verdictCancels  verdict = 4
)

func (v verdict) permits() bool { return v == verdictApproves || v == verdictUnclear }
func (v verdict) refuses() bool { return v == verdictDenies || v == verdictCancels }

// callFacts is what the events so far say about one call.
type callFacts struct {
	result        resultKind // the one that counts
	earlierResult resultKind // what counted before the run of the newest result, which can still correct its own
	verdict       verdict    // of the newest decision

	needsApproval bool // the tool does not run without one. Another interrupt can come from a tool that has begun
	isAdvisory    bool // only a label says so, and the tool may go on after a denial
	waits         bool // an interrupt about the call has had no decision
	isExpected    bool // an open run, a later decision or a frontend can still bring the result
	mayHaveRun    bool // a run that could execute the tool has ended
}

func (c *callFacts) outcome() event.CallOutcome {
	isClosed := c.result != noResult || !c.isExpected
	switch {
	case c.result.isSuccess():
		return event.CallSucceeded
	case c.result == resultFailed:
		return event.CallFailed
	case c.mayHaveRun, c.verdict.permits() && c.result == resultInterrupted, c.verdict == verdictApproves && isClosed:
		return event.CallInterrupted
	case c.waits && c.result == noResult:
		return event.CallWaiting
	case c.result == resultDenial, c.needsApproval && (c.verdict.refuses() || isClosed):
		return event.CallDenied
	case isClosed:
		return event.CallInterrupted
	}
	return event.CallOpen
}

// judge returns what a new result means. A tool that was refused its approval has not run, so a result can only report that.
func (c *callFacts) judge(kind resultKind) resultKind {
	if c.needsApproval && !c.isAdvisory && c.verdict.refuses() && (kind == resultSucceeded || kind == resultFailed) {
		return resultDenial
	}
	return kind
}

// setResult gives the call a result. isCorrection says that the same run has given it the last one.
func (c *callFacts) setResult(kind resultKind, isCorrection bool) {
	if !isCorrection {
		c.keepCutOff()
		c.earlierResult = c.result
	}
	c.result = c.judge(kind)
	// A later denial undoes nothing. A failed tool that is cut off in its next attempt may have succeeded there.
	if c.result == resultDenial && c.earlierResult.isReal() || c.result == resultInterrupted && c.earlierResult.isSuccess() {
		c.result = c.earlierResult
	}
}

// raise records what an interrupt about the call says.
func (c *callFacts) raise(role subjectRole) {
	c.keepCutOff()
	c.needsApproval = c.needsApproval || role != subjectOfInput && role != subjectEnclosing
	c.isAdvisory = c.isAdvisory || role == subjectOfLabel
}

// keepCutOff remembers that the tool was cut off, before the facts that show it are replaced.
func (c *callFacts) keepCutOff() {
	c.mayHaveRun = c.mayHaveRun || c.result == resultInterrupted && !c.needsApproval
}

// decide records the decision with which a run begins. If it lets the tool run, a result that has only closed the call is outdated.
func (c *callFacts) decide(v verdict) {
	if v.permits() && !c.result.isReal() {
		c.keepCutOff()
		c.result = noResult
	}
	c.verdict, c.waits = v, false
}

// endDecidingRun records the end of the run that has brought the call's decision. The run's interrupts are recorded already.
func (c *callFacts) endDecidingRun(v verdict, hasFinished bool) {
	switch v {
	case verdictApproves:
		c.mayHaveRun = true
	case verdictUnclear:
		// After an input, the tool can ask for more.
		c.mayHaveRun = c.mayHaveRun || c.result != resultDenial && (c.needsApproval || !c.isExpected)
	case verdictDenies:
		// A tool that had asked by itself would have gone on, and given its result. So the host has asked for an approval.
		c.needsApproval = c.needsApproval || hasFinished && c.result == noResult && !c.waits
	}
}

// abandon records that the call can get no decision and no result any more, because its id or that of its interrupt was used again.
func (c *callFacts) abandon() { c.waits, c.isExpected = false, false }
