package earlier

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// mark is a step record of a failed run.
type mark struct {
	record
	run      *Run
	time     event.Time
	again    bool  // it is a "retry" record: the step's function starts anew
	optional bool  // see [event.RetriedRecord]
	ms       int64 // see [pace]

	// These are places in the [timeline], or 0. A cut before them takes the change back.
	undoneAt, optionalAt int

	// These are of a begin. A cancel has seen, too.
	seen      int // how many results its call had got, or -1 if it does not say
	loss      loss
	late      bool // the function of its scope had thrown already
	timer     bool // the step waits until a time
	once      bool // the step must not run again. Older hosts do not say that
	behindCut bool // it only counts as an attempt

	// These are of an outcome.
	null   bool      // its value is null
	empty  bool      // its value is null or [], as that of a wait whose time is over
	thrown exception // of a failure

	// These are of a function that has failed after the cancel of its context.
	cancelled      bool
	cancelledAfter string // the last outcome that its scope had got at the cancel, or ""
}

// loss says that a step has lost a race.
type loss struct {
	winner    string // the step whose outcome has ended the race
	awaitable bool   // the program can still wait for the loser
}

// parseMark returns nil if content has no form that a retry needs.
func parseMark(run *Run, content []byte, at event.Offset) *mark {
	if name := textOf(content, "retry"); name != "" {
		return &mark{record: record{name: name, offset: at}, run: run, again: true}
	}
	r := parseRecord(content, at)
	if r == nil {
		return nil
	}
	m := &mark{record: *r, run: run, seen: -1}
	if seen, err := strconv.Atoi(string(scan.Member(content, "seen"))); err == nil && seen >= 0 {
		m.seen = seen
	}
	switch m.kind {
	case begin:
		m.late, m.timer = string(scan.Member(content, "late")) == "true", scan.Member(content, "until") != nil
		m.once = string(scan.Member(content, "once")) == "true"
	case success:
		value := scan.Member(content, "value")
		m.null = string(value) == "null"
		m.empty = m.null || string(value) == "[]"
	case failure:
		m.thrown = exception{text: textOf(content, "error"), by: namesOf(content)}
		after := scan.Member(content, "cancelledAfter")
		m.cancelled, m.cancelledAfter = scan.IsString(after), text(after)
	}
	return m
}

// moment is a point in the history of a scope.
type moment struct {
	place   int // among all records
	results int // how many the scope's function had got
}

// after reports whether a call at m can depend on an outcome. A record can be stored before the function has got it.
func (m moment) after(outcome moment) bool {
	return m.place > outcome.place && m.results >= outcome.results
}

// orLater returns a moment that is after each outcome that m or other is after.
func (m moment) orLater(other moment) moment {
	return moment{max(m.place, other.place), max(m.results, other.results)}
}

// scope has the steps of the agent, or of one attempt of a step's function.
type scope struct {
	calls    []*call
	byName   map[string]*call
	outcomes []*call // those that its function has got, in their order
}

// call is a step in its scope.
type call struct {
	name           string
	marks          []*mark // its own, and those of the steps inside it
	in             *scope
	inner          scope
	begun, ordered bool // it has a begin; one that is not optional
	late, timer    bool // as in its begin
	called, ended  moment
	failures       []*mark // cancels and interruptions count, too
	result         *mark   // it has finished with this record
	built          bool    // it or a step inside it has finished
	inherited      bool    // it is a tool that has failed in an earlier attempt of its scope

	// These need [event.RetryNote.ByCancel].
	cancel         *mark // the record that says that the program has cancelled it
	cancelledAfter *call // the last outcome that the function had got then, or nil
	lostTo         *call // the winner of its [loss]
	awaitable      bool  // as in its loss
}

// maxNameBytes limits the work for one record. Steps with longer names count as steps of the agent.
const maxNameBytes = 4096

// agentScope arranges the records of failed runs by their scopes.
func agentScope(marks []*mark, note event.RetryNote) *scope {
	agent := &scope{}
	losses := map[*call]loss{}
	for i, m := range marks {
		path := agent.pathTo(m.name)
		c := path[len(path)-1]
		for _, outer := range path {
			outer.marks = append(outer.marks, m)
			outer.built = outer.built || m.kind == success && c.begun
		}
		// A retry continues a call or a wait without a new begin. If the old one is optional, only the outcome shows the call.
		if note.ByCause && c.begun && !c.ordered && m.kind.isOutcome() && !m.optional {
			c.called, c.ordered = moment{i, len(c.in.outcomes)}, true
		}
		if note.ByCancel {
			c.takeByCancel(m, i)
		} else {
			c.take(m, i)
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
func (s *scope) pathTo(name string) (path []*call) {
	if outer := scopeOf(name); outer != "" && len(outer) < maxNameBytes {
		path = s.pathTo(outer)
		s = &path[len(path)-1].inner
	}
	c := s.byName[name]
	if c == nil {
		if c = (&call{name: name, in: s}); s.byName == nil {
			s.byName = map[string]*call{}
		}
		s.byName[name], s.calls = c, append(s.calls, c)
	}
	return append(path, c)
}

func (c *call) take(m *mark, place int) {
	switch {
	case m.again:
		c.inner.beginAnew()
	case m.kind == begin:
		if c.begun, c.timer = true, c.timer || m.timer; !c.ordered {
			c.called, c.ordered, c.late = moment{place, len(c.in.outcomes)}, !m.optional, m.late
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
		} else if c.result = m; c.failed() {
			return
		}
		c.ended = moment{place, len(c.in.outcomes)}
	}
}

// beginAnew prepares a scope for the next attempt of its function. The packages decide what stays of the earlier attempt. But a
// failed tool does not run again there, so its failure can also end the next attempt.
func (s *scope) beginAnew() {
	calls := s.calls
	*s = scope{byName: map[string]*call{}}
	for _, c := range calls {
		if _, isTool := callOf(c.name); isTool && c.failed() {
			*c = call{name: c.name, in: s, inner: c.inner, failures: c.failures, ended: moment{place: c.ended.place}, inherited: true}
		} else if c.inner.beginAnew(); c.result == nil && len(c.inner.calls) > 0 {
			*c = call{name: c.name, in: s, inner: c.inner}
		} else {
			continue
		}
		s.byName[c.name], s.calls = c, append(s.calls, c)
	}
}

func (c *call) failed() bool { return len(c.failures) > 0 }

// hasSucceeded reports whether the function has got a result from the step. c can be nil.
func (c *call) hasSucceeded() bool { return c != nil && c.result != nil && !c.failed() }

// isGivenUp reports whether the step has lost a race, and the program cannot get its outcome any more.
func (c *call) isGivenUp() bool { return c.lostTo.hasSucceeded() && !c.awaitable }

// isOver reports whether the step is a wait that has come to its time.
func (c *call) isOver() bool { return c.timer && c.result != nil && c.result.empty }

// open reports whether the step has no end.
func (c *call) open() bool { return c.result == nil && !c.failed() }
