package steps

import (
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// stepHistories has the history of each step of a run, and lists the steps that each scope has called. A scope is the agent, or the
// function of a step. A new host executes the agent again from its start, and must call the required steps of each list again.
type stepHistories struct {
	steps    map[string]stepHistory
	scopes   map[string][]string // the names of the steps in the order of their first records, by the prefix of their scope
	listed   map[string]bool     // the names in scopes
	required map[string]bool     // those of them that a new host must call

	unordered unorderedNames
}

func newStepHistories() stepHistories {
	return stepHistories{map[string]stepHistory{}, map[string][]string{}, map[string]bool{}, map[string]bool{}, unorderedNames{}}
}

// prefixOf returns the part of a step's name that names its scope: "outer#1/" for "outer#1/model#2", and "" for "model#2".
func prefixOf(name string) string { return name[:strings.LastIndex(name, "/")+1] }

// recordPosition says where and when an earlier host of this run has stored a record.
type recordPosition struct {
	offset       event.Offset
	reachedAfter time.Duration // the time since that host's first record in the same scope
}

// noPosition is for all other records: those of this host, and those of other runs.
var noPosition recordPosition

// add adds a record of a step.
func (hs stepHistories) add(r *record, at recordPosition) {
	name := r.name()
	p := hs.steps[name]
	if !p.called() {
		p.firstOffset = at.offset
	}
	if !hs.listed[name] {
		hs.listed[name] = true
		hs.scopes[prefixOf(name)] = append(hs.scopes[prefixOf(name)], name)
	}
	// Two kinds of record do not oblige a new host to call the step: a cancel, and an optional record that a retry has inherited.
	if !hs.required[name] && r.Cancelled == "" && !r.optional {
		hs.required[name] = true
		p.reachedAfter = at.reachedAfter
	}
	if r.Unordered {
		hs.unordered.add(name)
	}
	if r.Begin != "" {
		// A host that has replayed the scope measures the time to the step itself, and stores it in r.Ms if it is a second or more.
		p.reachedAfter = max(p.reachedAfter, at.reachedAfter, time.Duration(r.Ms)*time.Millisecond)
	}
	p.add(r)
	hs.steps[name] = p
	if r.Retry != "" {
		// An attempt has failed, so the steps inside it begin anew.
		hs.reopen(name)
	}
}

// reopen prepares the steps inside a step for its next attempt. That attempt may take another path, so it need not call any of them.
func (hs stepHistories) reopen(outer string) {
	prefix := innerPrefix(outer)
	for _, name := range hs.scopes[prefix] {
		delete(hs.listed, name)
		delete(hs.required, name)
		p := hs.steps[name]
		isTool := strings.HasPrefix(name[len(prefix):], toolPrefix)
		if mayRunAgain(p.outcome, isTool) {
			// Reset the step, but keep whether an attempt has begun and never ended. A step with [NoRepeat] must not run after that.
			cutOffEarlier := p.outcome == nil && !p.cancelled && (p.cutOffEarlier || p.cutOff())
			hs.steps[name] = stepHistory{begins: p.begins, betweenAttempts: true, cutOffEarlier: cutOffEarlier, firstOffset: p.firstOffset}
			hs.reopen(name)
		}
	}
	delete(hs.scopes, prefix)
}

// mayRunAgain reports whether an inner step with this outcome runs again in the next attempt of its outer step.
func mayRunAgain(outcome *record, isTool bool) bool {
	switch {
	case outcome == nil: // it was cut off or cancelled
		return true
	case outcome.Error == nil: // it keeps its result
		return false
	case outcome.final(): // its function has succeeded, and only the result could not be stored
		return false
	}
	return !isTool // the conversation has the result of a failed tool
}

// expected returns the steps of one scope that a new host must call, in the order of their first records.
func (hs stepHistories) expected(prefix string) (calls []expectedCall) {
	for _, name := range hs.scopes[prefix] {
		if hs.required[name] {
			calls = append(calls, expectedCall{name[len(prefix):], hs.steps[name].reachedAfter})
		}
	}
	return calls
}
