package earlier

import (
	"math"

	"github.com/runlog/runlog/event"
)

// To decide which steps a retry runs again, runlog must know how the steps of the failed runs were nested, and in which order they were
// called and ended. This file builds that tree from the flat list of step records. The agent's function is the top scope, and the
// function of each step is a scope inside it. Each step gets the moments of its call and its end, which show what it can have depended on.
//
// An outcome is a step's result or failure.

// moment is a point in the history of a scope.
type moment struct {
	position int // among all records
	results  int // how many outcomes the scope's function had got
}

// after reports whether a step that was called at m can depend on an outcome. The order of the records is not enough, because an outcome
// can be stored before the function has got it. So the number of results is compared too.
func (m moment) after(outcome moment) bool {
	return m.position > outcome.position && m.results >= outcome.results
}

// orLater returns a moment that is after each outcome that m or other is after.
func (m moment) orLater(other moment) moment {
	return moment{max(m.position, other.position), max(m.results, other.results)}
}

// never is a moment after all records. As the moment of a failure, it means that there is none.
var never = moment{math.MaxInt, math.MaxInt}

// scope has the steps of the agent, or of one attempt of a step's function.
type scope struct {
	calls    []*stepCall
	byName   map[string]*stepCall
	outcomes []*stepCall // those that its function has got, in their order
}

// momentAt returns the moment of the record that is being added.
func (s *scope) momentAt(position int) moment { return moment{position, len(s.outcomes)} }

// maxNameBytes limits the work for one record. Steps with longer names count as steps of the agent.
const maxNameBytes = 4096

// agentScope arranges the records of failed runs by their scopes, and returns the top scope.
//
// The rules for retries have changed twice. note says which of them applied when the retry was created: ByCause is the first
// change, and ByCancel the second, which also looks at cancelled steps and at races between steps.
func agentScope(records []*retryRecord, note event.RetryNote) *scope {
	agent := &scope{}
	losses := map[*stepCall]raceLoss{}
	for position, rec := range records {
		step := agent.addRecord(rec)
		if note.ByCause {
			// The outcome of a child's call or of a wait can be the only sign that the step was called.
			step.inferCall(rec, position)
		}
		if !note.ByCancel {
			step.apply(rec, position)
			continue
		}
		step.applyWithCancels(rec, position)
		// Remember that the step has lost a race. That does not count if a retry from an earlier step has undone the record
		// (behindCut): see [event.RetryNote.From].
		if rec.loss.winner != "" && !rec.behindCut {
			losses[step] = rec.loss
		}
	}
	// Link each loser to the winner in its scope. awaitable says that the program can still wait for the loser.
	for loser, loss := range losses { // the order does not matter: each iteration changes only its loser
		loser.lostTo, loser.awaitable = loser.parent.byName[loss.winner], loss.awaitable
	}
	return agent
}

// addRecord adds a record to its step and to the steps around it. It returns the step.
func (s *scope) addRecord(rec *retryRecord) *stepCall {
	path := s.pathTo(rec.name)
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

// pathTo adds a step, and the steps around it, to the tree if they are new. It returns them, the outermost first and the named
// step last. s is the agent's scope.
func (s *scope) pathTo(name string) (path []*stepCall) {
	if outer := scopeOf(name); outer != "" && len(outer) < maxNameBytes {
		path = s.pathTo(outer)
		s = &path[len(path)-1].inner
	}
	c := s.byName[name]
	if c == nil {
		c = &stepCall{name: name, parent: s}
		if s.byName == nil {
			s.byName = map[string]*stepCall{}
		}
		s.byName[name], s.calls = c, append(s.calls, c)
	}
	return append(path, c)
}

// resetForAttempt clears a scope for the next attempt of its function. It keeps only the failed tools, and the steps around them. A failed
// tool does not run again in the next attempt, so its failure can end that attempt too.
func (s *scope) resetForAttempt() {
	calls := s.calls
	*s = scope{byName: map[string]*stepCall{}}
	for _, c := range calls {
		if isToolStep(c.name) && c.failed() {
			// Keep only the failure. inherited marks it as one of an earlier attempt. ended.results becomes 0, because the new
			// attempt counts its outcomes from the start.
			*c = stepCall{name: c.name, parent: s, inner: c.inner, failures: c.failures, ended: moment{position: c.ended.position}, inherited: true}
		} else {
			c.inner.resetForAttempt()
			// Drop a step that has succeeded, or that has no failed tool inside it.
			if c.result != nil || len(c.inner.calls) == 0 {
				continue
			}
			*c = stepCall{name: c.name, parent: s, inner: c.inner} // it stays only for the failed tools inside it
		}
		s.byName[c.name], s.calls = c, append(s.calls, c)
	}
}
