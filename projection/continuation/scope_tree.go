package continuation

import "github.com/runlog/runlog/event/retries"

// To decide which steps a retry runs again, runlog must know how the steps of the failed runs were nested, and in which order they were
// called and ended. This file builds that tree from the flat list of step records.
//
// For example, records with the names "order#1", "order#1/charge#1" and "mail#1" give the agent a scope with the steps "order#1" and
// "mail#1". The first has an inner scope with "order#1/charge#1". Each step is a [stepCall], which reads its own records.

// scope has the steps of the agent, or of one attempt of a step's function.
type scope struct {
	calls    []*stepCall
	byName   map[string]*stepCall
	outcomes []*stepCall // the steps whose result or failure its function has got, in that order. Each step adds itself
}

// agentScope builds the tree, and returns its top scope. note says which rules the retry follows. They have grown twice, and a
// retry keeps those with which it was created. With ByCause, the step whose failure has made the agent throw always runs again.
// With ByCancel, the retry also looks at which steps the program has cancelled, and which have lost a race.
func agentScope(records []*retryRecord, note retries.Note) *scope {
	agent := &scope{}
	losses := map[*stepCall]raceLoss{}
	for position, rec := range records {
		step := agent.addRecord(rec)
		if note.ByCause {
			step.inferCall(rec, position) // an outcome can be the only sign that the step was called
		}
		// Both apply methods update the step's begin, end and outcome from the record.
		if note.ByCancel {
			step.applyWithCancels(rec, position)
			if rec.hasLostRace() {
				losses[step] = rec.loss
			}
		} else {
			step.apply(rec, position)
		}
	}
	// Only now are all winners in the tree. A loser is awaitable if the program can still wait for it.
	for loser, loss := range losses { // the order does not matter: each iteration changes only its loser
		loser.lostTo, loser.awaitable = loser.parent.byName[loss.winner], loss.awaitable
	}
	return agent
}

// hasLostRace reports whether the record's step has lost a race. That no longer counts once a retry has gone back to before the
// record (behindCut).
func (rec *retryRecord) hasLostRace() bool { return rec.loss.winner != "" && !rec.behindCut }

// addRecord adds a record to its step and to the steps around it. It returns the step.
func (s *scope) addRecord(rec *retryRecord) *stepCall {
	path := s.addPath(rec.name)
	step := path[len(path)-1]
	for _, outer := range path {
		outer.records = append(outer.records, rec)
		// A success counts as finished work only if its step has a begin record.
		if rec.kind == success && step.begun {
			outer.hasFinishedStep = true
		}
	}
	return step
}

// maxNameBytes limits the work for one record. Steps with longer names count as steps of the agent.
const maxNameBytes = 4096

// addPath adds a step, and the steps around it, to the tree if they are new. It returns them, the outermost first. s is the
// agent's scope.
func (s *scope) addPath(name string) (path []*stepCall) {
	parent := s
	if outer := scopeOf(name); outer != "" && len(outer) < maxNameBytes {
		path = s.addPath(outer)
		parent = &path[len(path)-1].inner
	}
	if parent.byName[name] == nil {
		parent.addStep(&stepCall{name: name, parent: parent})
	}
	return append(path, parent.byName[name])
}

func (s *scope) addStep(c *stepCall) {
	if s.byName == nil {
		s.byName = map[string]*stepCall{}
	}
	s.byName[c.name], s.calls = c, append(s.calls, c)
}

// resetForAttempt clears a scope for the next attempt of its function. It keeps only the failed tools, and the unfinished steps around them.
// A failed tool does not run again in the next attempt, so its failure can end that attempt too. It is marked as inherited.
func (s *scope) resetForAttempt() {
	calls := s.calls
	*s = scope{byName: map[string]*stepCall{}}
	for _, c := range calls {
		if isToolStep(c.name) && c.failed() {
			ended := moment{position: c.ended.position} // the new attempt counts its outcomes from 0
			*c = stepCall{name: c.name, parent: s, inner: c.inner, failures: c.failures, ended: ended, inherited: true}
			s.addStep(c)
			continue
		}
		c.inner.resetForAttempt()
		hasFailedToolInside := len(c.inner.calls) > 0
		if hasFailedToolInside && c.result == nil {
			*c = stepCall{name: c.name, parent: s, inner: c.inner}
			s.addStep(c)
		}
	}
}
