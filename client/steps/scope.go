package steps

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
)

var errNoScope = errors.New("steps: the context must descend from the one that Run gives to the agent")

// A step can call further steps, so steps form a tree. This file has the scopes, which are the inner nodes of that tree. They
// give each step a name that is the same on every host, so that a later host finds the step's stored result.

// scope is the agent itself, or one attempt of a step. It numbers the names of the steps directly inside it: the second step
// "model" in the step "outer#1" is "outer#1/model#2". The context that the agent or a function gets carries its scope.
type scope struct {
	execution *execution
	parent    *scope // nil for the agent
	prefix    string // of the names of its steps: "outer#1/", or empty for the agent
	origin    origin
	inTool    bool // it is, or is inside, a tool
	once      bool // it is, or is inside, a step with NoRepeat
	began     time.Time
	deadline  time.Time     // the end of its timeout, or of one around it. Zero: none
	continued bool          // earlier hosts have called steps in it
	order     *replayOrder  // the calls of earlier hosts that it must repeat
	returned  chan struct{} // closed when its function has returned
	failed    atomic.Bool   // it has returned an error
	loopGuard loopGuard
	openNames openNames // finds parallel steps with the same name
	unordered []string  // the names that were marked as unordered when the scope began

	// The following are protected by the mutex of openSteps.
	open     int  // steps directly inside it
	resuming int  // those of them that continue a wait of an earlier host, and have not begun to wait again
	done     bool // returned is closed

	mu          sync.Mutex
	uses        map[string]int                  // how often each name was used
	changes     map[string]func() (bool, error) // the results of [Changed]
	notes       []note                          // what it and its steps add to RUN_FINISHED, such as interrupts
	lastOutcome string                          // the step that has returned to it last
}

// origin is the run and the name under which a step first began. The step's idempotency key comes from them. Usually that is
// this run. The exception: a person approves a tool call, and the run fails while the tool works. A later run then executes the
// same approved call. It must use the same key, so the origin of that tool, and of the steps in it, is in the failed run.
type origin struct {
	runID     event.RunID
	name      string        // empty for the agent
	histories stepHistories // of the earlier run
}

// inner returns the origin of a step inside this one. local is its numbered name.
func (s origin) inner(local string) origin {
	s.name = innerPrefix(s.name) + local
	return s
}

// innerPrefix returns the beginning of the names inside a step.
func innerPrefix(name string) string {
	if name == "" {
		return ""
	}
	return name + "/"
}

// newScope returns the scope of a step, or that of the agent if name is empty.
func newScope(x *execution, parent *scope, name string, from origin) *scope {
	prefix := innerPrefix(name)
	// These are the steps that earlier hosts have called in this scope: first those in the origin's run, then those in this run.
	expected := append(from.histories.expected(innerPrefix(from.name)), x.journal.expected(prefix)...)
	unordered := slices.Concat(from.histories.unordered[innerPrefix(from.name)], x.earlier.unordered[prefix], x.journal.unordered(prefix))
	return &scope{
		execution: x, parent: parent, prefix: prefix, origin: from, began: time.Now(), continued: len(expected) > 0, unordered: unordered,
		order: newReplayOrder(expected), returned: make(chan struct{}), uses: map[string]int{}, changes: map[string]func() (bool, error){},
	}
}

// newScope returns the scope of the step's next attempt.
func (t stepCall) newScope() *scope {
	outer := t.outer
	s := newScope(outer.execution, outer, t.name(), t.origin)
	// The attempt inherits inTool, once and the deadline from the scope around it. Only a tool has a callID. The step's own
	// timeout can only make the deadline earlier.
	s.inTool, s.once, s.deadline = outer.inTool || t.callID != "", outer.once || !t.mayRepeat, outer.deadline
	if own := s.began.Add(t.timeout); t.timeout != 0 && (s.deadline.IsZero() || own.Before(s.deadline)) {
		s.deadline = own
	}
	return s
}

// history returns what earlier hosts have stored about a step directly in this scope. local is its numbered name. If the scope
// continues one of a failed run (see [origin]), the attempts and the outcome in that run count, too.
func (s *scope) history(local string) stepHistory {
	merged, inOrigin := s.execution.journal.history(s.prefix+local), s.origin.histories.steps[s.origin.inner(local).name]
	// following adds up the attempts of both runs. Until this run begins one, the step is as the earlier run has left it.
	merged = merged.following(inOrigin)
	merged.outcome = cmp.Or(merged.outcome, inOrigin.outcome)
	merged.cancelled = merged.cancelled || inOrigin.cancelled
	return merged
}

type scopeKey struct{}

// enter returns a context whose steps belong to this scope.
func (s *scope) enter(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, s)
}

// scopeOf returns the scope of ctx. Each function of this package that an agent calls begins here. So this is also where
// the loop guard slows down, and then ends, a goroutine that keeps calling after the work has stopped.
func scopeOf(ctx context.Context) (*scope, error) {
	s, ok := ctx.Value(scopeKey{}).(*scope)
	if !ok {
		return nil, errNoScope
	}
	if s.stopped() != nil {
		s.loopGuard.apply()
	}
	return s, nil
}

// escaper hides the characters that have a meaning in the full name of a step.
var escaper = strings.NewReplacer("%", "%25", "/", "%2F", "#", "%23")

func escape(name string) string { return escaper.Replace(validText(name)) }

// number counts one more use of a user's name in this scope, and returns the numbered name for that step, such as "model#2".
func (s *scope) number(name string) string {
	name = escape(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uses[name]++
	return name + "#" + strconv.Itoa(s.uses[name])
}

// decide is for [Changed], with which an agent chooses between its old and its new code. It calls decision only the first time
// for each name, and gives all callers that result.
func (s *scope) decide(name string, decision func() (bool, error)) (bool, error) {
	s.mu.Lock()
	if s.changes[name] == nil {
		s.changes[name] = sync.OnceValues(decision)
	}
	first := s.changes[name]
	s.mu.Unlock()
	return first()
}

// addNotes adds notes to this scope and to those around it.
func (s *scope) addNotes(notes ...note) {
	for ; s != nil; s = s.parent {
		s.mu.Lock()
		s.notes = append(s.notes, notes...)
		s.mu.Unlock()
	}
}

func (s *scope) allNotes() []note {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.notes)
}

// validText returns a text that JSON does not change, so that the next host reads the same.
func validText(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
