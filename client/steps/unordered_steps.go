package steps

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
)

// Steps with one name are numbered in the order of their calls, and goroutines have no fixed order. So if two goroutines run the
// step "invoice" at once, a new host could give each the other's stored result, or its idempotency key. Such steps are "unordered".
//
// That does no harm on the first host, which only marks the start record of the later step. A host that must replay steps with this
// name fails the run instead. So does a host that finds out itself that recorded steps are unordered.

// ErrUnordered matches the error of a run whose goroutines have run steps with one name at once, if a host must replay these steps.
// The run fails with the code steps_unordered, and the text of the error has the name. Give each step its own name.
var ErrUnordered = errors.New("parallel steps share a name, and have no fixed order")

// unorderedName is the name that unordered steps share.
type unorderedName string

func (n unorderedName) Error() string {
	return "Parallel steps share the name " + string(n) + " and have no fixed order, so a replay could give them each other's results. " +
		"Give each step its own name, such as one with the id of its item, and start a new run."
}

func (unorderedName) Is(target error) bool { return target == ErrUnordered }

// withoutNumber returns "model" for "model#2".
func withoutNumber(name string) string { return name[:max(strings.LastIndexByte(name, '#'), 0)] }

// unorderedNames has the names that records have marked as unordered, by the prefix of their scope. The names have neither that
// prefix nor a number.
type unorderedNames map[string][]string

// add takes the full name of a step.
func (u unorderedNames) add(step string) {
	prefix := prefixOf(step)
	if name := withoutNumber(step[len(prefix):]); !slices.Contains(u[prefix], name) {
		u[prefix] = append(u[prefix], name)
	}
}

// openNames has the steps of one scope that have not returned, by their names without the number. The oldest is first.
type openNames struct {
	mu    sync.Mutex
	steps map[string][]*openStep
}

type openStep struct {
	ctx      context.Context
	recorded bool // an earlier host, run or attempt has called it
	returned bool // the mutex of openNames protects it
}

// isWanted is false for a step that has returned. So it is for one whose context has ended: that step has lost a race, and its
// goroutine is about to end.
func (s *openStep) isWanted() bool { return !s.returned && s.ctx.Err() == nil }

// add lists a step until the caller calls end. rival is the oldest other step with its name, or nil. Only wanted steps are rivals.
func (o *openNames) add(name string, step *openStep) (rival *openStep, end func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.steps == nil {
		o.steps = map[string][]*openStep{}
	}
	o.dropUnwanted(name)
	if others := o.steps[name]; len(others) > 0 && step.isWanted() {
		rival = others[0]
	}
	o.steps[name] = append(o.steps[name], step)
	return rival, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		step.returned = true
		o.dropUnwanted(name)
	}
}

// dropUnwanted removes the steps before the first wanted one. The caller holds the mutex.
func (o *openNames) dropUnwanted(name string) {
	if first := slices.IndexFunc(o.steps[name], (*openStep).isWanted); first >= 0 {
		o.steps[name] = o.steps[name][first:]
	} else {
		delete(o.steps, name)
	}
}

// checkOrder reports whether the step is unordered. If it could get the stored result or the idempotency key of another step, it
// stops the work on the run, and returns an error. The caller must always call end when the step returns.
func (t stepCall) checkOrder(ctx context.Context) (unordered bool, end func(), err error) {
	s, x, name := t.outer, t.outer.execution, withoutNumber(t.local)
	step := &openStep{ctx: ctx, recorded: t.history.called() || x.earlier.steps[t.name()] != nil}
	rival, end := s.openNames.add(name, step)
	if slices.Contains(s.unordered, name) || rival != nil && (rival.recorded || step.recorded) {
		x.writer.stop(unorderedName(s.prefix + name))
		return true, end, x.writer.stopped()
	}
	return rival != nil, end, nil
}
