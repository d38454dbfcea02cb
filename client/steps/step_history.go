package steps

import (
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// past is what earlier hosts and earlier attempts have stored about one step.
type past struct {
	begins    int
	rests     bool          // its last attempt has not been cut off, and another one follows
	severed   bool          // its last attempt was cut off, and then the step around it has tried again
	failures  int           // of the attempts after which another one followed
	forgiven  int           // those failures that were before a retry of the run. They use up no attempts
	lastError *record       // the last of those failures
	until     event.Time    // the end of its wait, or the time of its next attempt
	stamp     *clockStamp   // of the record with until
	outcome   *record       // nil if the step has not finished. The record of a tool also has its Value
	cancelled bool          // the agent has cancelled the step
	first     event.Offset  // of the first record
	after     time.Duration // the longest time that a host has needed to reach a record of the step
}

// counted returns the failures that count against [Retry.Attempts].
func (p past) counted() int { return p.failures - p.forgiven }

func (p past) called() bool { return p.begins > 0 || p.outcome != nil }

// cutOff reports whether a step without an outcome has an attempt, or a wait, that has begun and not ended.
func (p past) cutOff() bool { return p.begins > 0 && !p.rests }

// following returns p with the attempts that the step has had in an earlier run.
func (p past) following(before past) past {
	if p.begins == 0 {
		p.rests, p.severed, p.lastError = before.rests, before.severed, before.lastError
		p.until, p.stamp = before.until, before.stamp
	}
	p.begins, p.failures = p.begins+before.begins, p.failures+before.failures
	return p
}

func (p *past) add(r *record) {
	switch {
	case r.Step != "":
		p.outcome = r
	case r.Begin != "":
		p.begins, p.rests, p.severed, p.until, p.stamp = p.begins+1, false, false, r.Until, r.Clock
	case r.Retry != "":
		p.failures, p.rests, p.until, p.stamp = p.failures+1, true, r.Until, r.Clock
		p.lastError = &record{Error: r.Error, Cause: r.Cause, Code: r.Code, RunID: r.RunID, By: r.By}
	default:
		p.cancelled = true
	}
}

// pasts has the past of each step, and the order of the calls in each scope.
type pasts struct {
	steps  map[string]past
	scopes map[string][]string // the names of the steps, by the prefix of their scope
	listed map[string]bool     // the names in scopes. It is true if the agent must call the step
}

func newPasts() pasts { return pasts{map[string]past{}, map[string][]string{}, map[string]bool{}} }

// prefixOf returns the part of a step's name that names its scope.
func prefixOf(name string) string { return name[:strings.LastIndex(name, "/")+1] }

// add notes a record of a step. after is its time since the first record that its host has stored in the scope.
func (ps pasts) add(r *record, at event.Offset, after time.Duration) {
	name := r.name()
	p := ps.steps[name]
	if !p.called() {
		p.first = at
	}
	expected, listed := ps.listed[name]
	if !listed {
		ps.listed[name], ps.scopes[prefixOf(name)] = false, append(ps.scopes[prefixOf(name)], name)
	}
	if !expected && r.Cancelled == "" && !r.optional {
		p.after, ps.listed[name] = after, true
	}
	if r.Begin != "" {
		p.after = max(p.after, after, time.Duration(r.Ms)*time.Millisecond)
	}
	p.add(r)
	ps.steps[name] = p
	if r.Retry != "" {
		ps.reopen(name)
	}
}

// reopen prepares the steps inside a step for its next attempt. That attempt may take another path. Steps that have
// succeeded keep their result, and those that have failed or were cancelled run again. A failed tool does
// not, because the conversation has its result. Neither does a step whose function has returned.
// A step that was cut off runs again, unless it has [NoRepeat].
func (ps pasts) reopen(outer string) {
	prefix := innerPrefix(outer)
	for _, name := range ps.scopes[prefix] {
		delete(ps.listed, name)
		p := ps.steps[name]
		if p.outcome == nil || p.outcome.Error != nil && !p.outcome.final() && !strings.HasPrefix(name[len(prefix):], toolPrefix) {
			severed := p.outcome == nil && !p.cancelled && (p.severed || p.cutOff())
			ps.steps[name] = past{begins: p.begins, rests: true, severed: severed, first: p.first}
			ps.reopen(name)
		}
	}
	delete(ps.scopes, prefix)
}

// expected returns the calls of one scope.
func (ps pasts) expected(prefix string) (calls []expectedCall) {
	for _, name := range ps.scopes[prefix] {
		if ps.listed[name] {
			calls = append(calls, expectedCall{name[len(prefix):], ps.steps[name].after})
		}
	}
	return calls
}
