package earlier

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// To decide which steps a retry runs again, runlog must know how the steps of the failed runs were nested, and in which order they were
// called and ended. This file builds that tree from the flat list of step records. The agent's function is the top scope, and the
// function of each step is a scope inside it. Each step gets the moments of its call and its end, which show what it can have depended on.
//
// An outcome is a step's result or failure. A "cut" is the position to which a retry from a chosen step goes back.

// retryRecord is a step record of a failed run.
type retryRecord struct {
	record
	run      *Run
	time     event.Time
	isRetry  bool  // it is a "retry" record: the step's function begins another attempt
	optional bool  // the agent need not call the step; see [event.RetriedRecord]
	ms       int64 // see [hostTimes]

	// These are positions in the [timeline], or 0. A cut before them reverts the change.
	undoneAt, optionalAt int

	// These are set for a begin record. seen is also set for the record of a cancel.
	seen       int // how many results its caller had got, or -1 if it does not say
	loss       raceLoss
	afterThrow bool // the function of its scope had thrown already
	timer      bool // the step waits until a time
	once       bool // the step must not run again. Older hosts do not say that
	behindCut  bool // it lies after a cut, so it only counts as an attempt

	// These are set for the record of an outcome.
	null   bool      // its value is null
	empty  bool      // its value is null or [], as that of a wait whose time is over
	thrown exception // of a failure

	// These are set for a step that has failed after its Go context was cancelled.
	cancelled      bool
	cancelledAfter string // the last outcome that its scope had got at the cancel, or ""
}

// raceLoss says that a step has lost a race.
type raceLoss struct {
	winner    string // the step whose outcome has ended the race
	awaitable bool   // the program can still wait for the loser
}

// parseRetryRecord returns nil if content has no form that a retry needs.
func parseRetryRecord(run *Run, content []byte, at event.Offset) *retryRecord {
	if name := textOf(content, "retry"); name != "" {
		return &retryRecord{record: record{name: name, offset: at}, run: run, isRetry: true}
	}
	r := parseRecord(content, at)
	if r == nil {
		return nil
	}
	m := &retryRecord{record: *r, run: run, seen: -1}
	if seen, err := strconv.Atoi(string(scan.Member(content, "seen"))); err == nil && seen >= 0 {
		m.seen = seen
	}
	switch m.kind {
	case begin:
		m.afterThrow, m.timer = string(scan.Member(content, "late")) == "true", scan.Member(content, "until") != nil
		m.once = string(scan.Member(content, "once")) == "true"
	case success:
		value := scan.Member(content, "value")
		m.null = string(value) == "null"
		m.empty = m.null || string(value) == "[]"
	case failure:
		m.thrown = exception{text: textOf(content, "error"), by: causeNamesOf(content)}
		after := scan.Member(content, "cancelledAfter")
		m.cancelled, m.cancelledAfter = scan.IsString(after), text(after)
	}
	return m
}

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

// scope has the steps of the agent, or of one attempt of a step's function.
type scope struct {
	calls    []*stepCall
	byName   map[string]*stepCall
	outcomes []*stepCall // those that its function has got, in their order
}

// stepCall is a step in its scope.
type stepCall struct {
	name              string
	records           []*retryRecord // its own, and those of the steps inside it
	in                *scope         // the scope that has called it
	inner             scope          // the scope of its own function
	begun, ordered    bool           // begun: it has a begin record. ordered: it has one that is not optional
	afterThrow, timer bool           // as in its begin record
	called, ended     moment
	failures          []*retryRecord // cancels and interruptions count, too
	result            *retryRecord   // it has finished with this record
	hasFinishedStep   bool           // it or a step inside it has finished
	inherited         bool           // it is a tool that has failed in an earlier attempt of its scope

	// These need [event.RetryNote.ByCancel].
	cancel         *retryRecord // the record that says that the program has cancelled it
	cancelledAfter *stepCall    // the last outcome that the function had got then, or nil
	lostTo         *stepCall    // the winner of its [raceLoss]
	awaitable      bool         // as in its loss
}

// maxNameBytes limits the work for one record. Steps with longer names count as steps of the agent.
const maxNameBytes = 4096

// agentScope arranges the records of failed runs by their scopes.
func agentScope(records []*retryRecord, note event.RetryNote) *scope {
	agent := &scope{}
	losses := map[*stepCall]raceLoss{}
	for i, m := range records {
		path := agent.pathTo(m.name)
		c := path[len(path)-1]
		for _, outer := range path {
			outer.records = append(outer.records, m)
			outer.hasFinishedStep = outer.hasFinishedStep || m.kind == success && c.begun
		}
		// A retry continues a call or a wait without a new begin. If the old one is optional, only the outcome shows the call.
		if note.ByCause && c.begun && !c.ordered && m.kind.isOutcome() && !m.optional {
			c.called, c.ordered = moment{i, len(c.in.outcomes)}, true
		}
		if note.ByCancel {
			c.applyWithCancels(m, i)
		} else {
			c.apply(m, i)
		}
		if note.ByCancel && m.loss.winner != "" && !m.behindCut {
			losses[c] = m.loss
		}
	}
	for c, l := range losses { // in any order: each step has its own
		c.lostTo, c.awaitable = c.in.byName[l.winner], l.awaitable
	}
	return agent
}

// pathTo returns the steps around a step of the agent, and that step at the end. It adds those that are new.
func (s *scope) pathTo(name string) (path []*stepCall) {
	if outer := scopeOf(name); outer != "" && len(outer) < maxNameBytes {
		path = s.pathTo(outer)
		s = &path[len(path)-1].inner
	}
	c := s.byName[name]
	if c == nil {
		c = &stepCall{name: name, in: s}
		if s.byName == nil {
			s.byName = map[string]*stepCall{}
		}
		s.byName[name], s.calls = c, append(s.calls, c)
	}
	return append(path, c)
}

// apply updates the step with its next record. position is the index of that record among all.
func (c *stepCall) apply(m *retryRecord, position int) {
	switch {
	case m.isRetry:
		c.inner.resetForAttempt()
	case m.kind == begin:
		c.begun = true
		c.timer = c.timer || m.timer
		if !c.ordered {
			c.called = moment{position, len(c.in.outcomes)}
			c.ordered = !m.optional
			c.afterThrow = m.afterThrow
			if m.seen >= 0 {
				c.called.results = m.seen
			}
		}
	default:
		if c.begun && m.kind != cancel && !m.optional {
			c.in.outcomes = append(c.in.outcomes, c)
		}
		if m.kind != success {
			c.failures = append(c.failures, m)
		} else {
			c.result = m
			if c.failed() {
				return // the step has ended with its earlier failure
			}
		}
		c.ended = moment{position, len(c.in.outcomes)}
	}
}

// resetForAttempt clears a scope for the next attempt of its function. It keeps only the failed tools, and the steps around them. A failed
// tool does not run again in the next attempt, so its failure can end that attempt too.
func (s *scope) resetForAttempt() {
	calls := s.calls
	*s = scope{byName: map[string]*stepCall{}}
	for _, c := range calls {
		if _, isTool := callOf(c.name); isTool && c.failed() {
			*c = stepCall{name: c.name, in: s, inner: c.inner, failures: c.failures, ended: moment{position: c.ended.position}, inherited: true}
		} else {
			c.inner.resetForAttempt()
			if c.result != nil || len(c.inner.calls) == 0 {
				continue
			}
			*c = stepCall{name: c.name, in: s, inner: c.inner} // it stays only for the failed tools inside it
		}
		s.byName[c.name], s.calls = c, append(s.calls, c)
	}
}

func (c *stepCall) failed() bool { return len(c.failures) > 0 }

// hasSucceeded reports whether the function has got a result from the step. c can be nil.
func (c *stepCall) hasSucceeded() bool { return c != nil && c.result != nil && !c.failed() }

// isGivenUp reports whether the step has lost a race, and the program cannot get its outcome any more.
func (c *stepCall) isGivenUp() bool { return c.lostTo.hasSucceeded() && !c.awaitable }

// isOver reports whether the step is a wait that has come to its time.
func (c *stepCall) isOver() bool { return c.timer && c.result != nil && c.result.empty }

// open reports whether the step has no end.
func (c *stepCall) open() bool { return c.result == nil && !c.failed() }
