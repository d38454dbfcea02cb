package steps

import (
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// stepHistory is what earlier hosts and earlier attempts have stored about one step.
type stepHistory struct {
	begins              int
	betweenAttempts     bool          // no attempt is open: the last one has failed, and another one follows
	cutOffEarlier       bool          // its last attempt was cut off, and then the step around it has tried again
	failures            int           // of the attempts after which another one followed
	failuresBeforeRetry int           // those failures that were before a retry of the run. They use up no attempts
	lastError           *record       // the last of those failures
	until               event.Time    // the end of its wait, or the time of its next attempt
	stamp               *clockStamp   // of the record with until
	outcome             *record       // nil if the step has not finished. The record of a tool also has its Value
	cancelled           bool          // the agent has cancelled the step
	first               event.Offset  // of the first record
	after               time.Duration // the longest time that a host has needed to reach a record of the step
}

// counted returns the failures that count against [Retry.Attempts].
func (p stepHistory) counted() int { return p.failures - p.failuresBeforeRetry }

func (p stepHistory) called() bool { return p.begins > 0 || p.outcome != nil }

// cutOff reports whether a step without an outcome has an attempt, or a wait, that has begun and not ended.
func (p stepHistory) cutOff() bool { return p.begins > 0 && !p.betweenAttempts }

// following returns p with the attempts that the step has had in an earlier run.
func (p stepHistory) following(before stepHistory) stepHistory {
	if p.begins == 0 {
		p.betweenAttempts, p.cutOffEarlier, p.lastError = before.betweenAttempts, before.cutOffEarlier, before.lastError
		p.until, p.stamp = before.until, before.stamp
	}
	p.begins, p.failures = p.begins+before.begins, p.failures+before.failures
	return p
}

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
	listed map[string]bool     // the names in scopes. It is true if the agent must call the step
}

func newStepHistories() stepHistories {
	return stepHistories{map[string]stepHistory{}, map[string][]string{}, map[string]bool{}}
}

// prefixOf returns the part of a step's name that names its scope.
func prefixOf(name string) string { return name[:strings.LastIndex(name, "/")+1] }

// add adds a record of a step. after is its time since the first record that its host has stored in the scope.
func (hs stepHistories) add(r *record, at event.Offset, after time.Duration) {
	name := r.name()
	p := hs.steps[name]
	if !p.called() {
		p.first = at
	}
	expected, listed := hs.listed[name]
	if !listed {
		hs.listed[name], hs.scopes[prefixOf(name)] = false, append(hs.scopes[prefixOf(name)], name)
	}
	if !expected && r.Cancelled == "" && !r.optional {
		p.after, hs.listed[name] = after, true
	}
	if r.Begin != "" {
		p.after = max(p.after, after, time.Duration(r.Ms)*time.Millisecond)
	}
	p.add(r)
	hs.steps[name] = p
	if r.Retry != "" {
		hs.reopen(name)
	}
}

// reopen prepares the steps inside a step for its next attempt. That attempt may take another path. Steps that have
// succeeded keep their result, and those that have failed or were cancelled run again. A failed tool does
// not, because the conversation has its result. Neither does a step whose function has returned.
// A step that was cut off runs again, unless it has [NoRepeat].
func (hs stepHistories) reopen(outer string) {
	prefix := innerPrefix(outer)
	for _, name := range hs.scopes[prefix] {
		delete(hs.listed, name)
		p := hs.steps[name]
		isTool := strings.HasPrefix(name[len(prefix):], toolPrefix)
		mayRunAgain := p.outcome == nil || p.outcome.Error != nil && !p.outcome.final() && !isTool
		if mayRunAgain {
			cutOffEarlier := p.outcome == nil && !p.cancelled && (p.cutOffEarlier || p.cutOff())
			hs.steps[name] = stepHistory{begins: p.begins, betweenAttempts: true, cutOffEarlier: cutOffEarlier, first: p.first}
			hs.reopen(name)
		}
	}
	delete(hs.scopes, prefix)
}

// expected returns the calls of one scope.
func (hs stepHistories) expected(prefix string) (calls []expectedCall) {
	for _, name := range hs.scopes[prefix] {
		if hs.listed[name] {
			calls = append(calls, expectedCall{name[len(prefix):], hs.steps[name].after})
		}
	}
	return calls
}
