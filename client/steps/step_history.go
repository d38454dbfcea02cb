package steps

import (
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// This file folds step records into the state of each step, and into the list of steps that each scope has called. A scope
// is the agent, or the function of a step. An attempt is "cut off" if it has begun and never ended, as after a crash.
//
// A new host executes the agent again from its start. The list of a scope tells it which steps the earlier hosts have called
// there, in which order, and how long they have needed to reach each of them.

// stepHistory is what earlier hosts and earlier attempts have stored about one step.
type stepHistory struct {
	begins              int           // the number of start records
	betweenAttempts     bool          // no attempt is open: the last one has failed, and another one follows
	cutOffEarlier       bool          // it was cut off in an earlier attempt of the step around it, and has not begun since
	failures            int           // of the attempts after which another one followed
	failuresBeforeRetry int           // those failures that were before a retry of the run. They use up no attempts
	lastError           *record       // the last of those failures
	until               event.Time    // the end of its wait, or the time of its next attempt
	stamp               *clockStamp   // converts until to the clock of another host
	outcome             *record       // nil if the step has not finished. The record of a tool also has its Value
	cancelled           bool          // the agent has cancelled the step
	first               event.Offset  // of the first record
	after               time.Duration // the longest time that a host has needed in the step's scope until it called the step
}

// counted returns the failures that count against [Retry.Attempts].
func (p stepHistory) counted() int { return p.failures - p.failuresBeforeRetry }

func (p stepHistory) called() bool { return p.begins > 0 || p.outcome != nil }

// cutOff reports whether a step without an outcome has an attempt, or a wait, that has begun and not ended.
func (p stepHistory) cutOff() bool { return p.begins > 0 && !p.betweenAttempts }

// following returns p with the attempts of an earlier run added. before is the step's history in that run. For example, a run
// begins an approved tool and fails, and the next run resumes the same approval. Until the new run begins an attempt of its own,
// the step is in the state in which the earlier run has left it.
func (p stepHistory) following(before stepHistory) stepHistory {
	if p.begins == 0 {
		p.betweenAttempts, p.cutOffEarlier, p.lastError = before.betweenAttempts, before.cutOffEarlier, before.lastError
		p.until, p.stamp = before.until, before.stamp
	}
	p.begins, p.failures = p.begins+before.begins, p.failures+before.failures
	return p
}

// add applies one record of the step. The field that has the step's name tells the record's kind: Step for the outcome, Begin for
// the start of an attempt, Retry for a failed attempt, and otherwise Cancelled.
func (p *stepHistory) add(r *record) {
	switch {
	case r.Step != "":
		p.outcome = r
	case r.Begin != "":
		p.begins++
		p.betweenAttempts, p.cutOffEarlier = false, false
		p.until, p.stamp = r.Until, r.Clock
	case r.Retry != "":
		p.failures++
		p.betweenAttempts = true
		p.until, p.stamp = r.Until, r.Clock
		p.lastError = &record{Error: r.Error, Cause: r.Cause, Code: r.Code, RunID: r.RunID, By: r.By}
	default:
		p.cancelled = true
	}
}

// stepHistories has the history of each step, and the order of the calls in each scope.
type stepHistories struct {
	steps  map[string]stepHistory
	scopes map[string][]string // the names of the steps, by the prefix of their scope
	// listed has an entry for each name in scopes. The entry is true if a new host must call the step. It is false if the step
	// has only a cancel record, or only optional records: those of a failed run whose step this run, its retry, need not call.
	listed map[string]bool
}

func newStepHistories() stepHistories {
	return stepHistories{map[string]stepHistory{}, map[string][]string{}, map[string]bool{}}
}

// prefixOf returns the part of a step's name that names its scope: "outer#1/" for "outer#1/model#2", and "" for "model#2".
func prefixOf(name string) string { return name[:strings.LastIndex(name, "/")+1] }

// add adds a record of a step. at is its offset. after is the time between the first record that its host has stored in the
// scope and this record. Only the records of this run's earlier hosts have these two values. For others, callers pass 0.
func (hs stepHistories) add(r *record, at event.Offset, after time.Duration) {
	name := r.name()
	p := hs.steps[name]
	if !p.called() {
		p.first = at
	}
	mustBeCalled, isListed := hs.listed[name]
	// The first record of a step adds it to the list of its scope.
	if !isListed {
		hs.listed[name], hs.scopes[prefixOf(name)] = false, append(hs.scopes[prefixOf(name)], name)
	}
	// The first record that is neither a cancel nor optional obliges new hosts to call the step.
	if !mustBeCalled && r.Cancelled == "" && !r.optional {
		p.after, hs.listed[name] = after, true
	}
	if r.Begin != "" {
		// Keep the longest time that any host has needed to reach the step. A host that has replayed the scope measures that
		// time itself, and stores it in r.Ms if it is a second or more.
		p.after = max(p.after, after, time.Duration(r.Ms)*time.Millisecond)
	}
	p.add(r)
	hs.steps[name] = p
	if r.Retry != "" {
		// An attempt has failed, so the steps inside it begin anew.
		hs.reopen(name)
	}
}

// reopen prepares the steps inside a step for its next attempt. That attempt may take another path, so it need not call any
// of them. If it calls one:
//
//   - A step that has succeeded keeps its result.
//   - A step that has failed or was cancelled runs again. A failed tool does not, because the conversation has its result.
//     Neither does a step whose function has returned a result that could not be stored (record.final).
//   - A step that was cut off runs again, unless it has [NoRepeat].
func (hs stepHistories) reopen(outer string) {
	prefix := innerPrefix(outer)
	for _, name := range hs.scopes[prefix] {
		delete(hs.listed, name)
		p := hs.steps[name]
		isTool := strings.HasPrefix(name[len(prefix):], toolPrefix)
		mayRunAgain := p.outcome == nil || p.outcome.Error != nil && !p.outcome.final() && !isTool
		if mayRunAgain {
			// Forget the step's state, except how often it has begun, and whether an attempt was cut off.
			cutOffEarlier := p.outcome == nil && !p.cancelled && (p.cutOffEarlier || p.cutOff())
			hs.steps[name] = stepHistory{begins: p.begins, betweenAttempts: true, cutOffEarlier: cutOffEarlier, first: p.first}
			hs.reopen(name)
		}
	}
	delete(hs.scopes, prefix)
}

// expected returns the steps of one scope that a new host must call, in the order of their first records.
func (hs stepHistories) expected(prefix string) (calls []expectedCall) {
	for _, name := range hs.scopes[prefix] {
		if hs.listed[name] {
			calls = append(calls, expectedCall{name[len(prefix):], hs.steps[name].after})
		}
	}
	return calls
}
