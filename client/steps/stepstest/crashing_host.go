package stepstest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// A trial is one execution of the agent in a crash test. This file has the hosts of a trial. Package steps calls a probe, which
// is a set of hooks, at each step and at each point at which a host could die. A host records these calls, and the effects that
// the agent reports, such as a payment. At the trial's chosen point, it dies.
//
// trial.change runs a function under the trial's mutex, and tells the trial that something has happened.

// longLeaseMs is the lease and the takeover window of all runs. The test frees the runs of a dead host itself.
const longLeaseMs = 600_000

// host stands for one process that works on the runs of a trial, until it dies with all of them. The mutex of its trial
// protects it. The code of a dead host may still run, but nothing that it does counts.
type host struct {
	trial  *trial
	holder event.HolderID
	agents map[event.AgentName]steps.Agent
	life   context.Context // ends when the host dies
	end    context.CancelCauseFunc
	served sync.WaitGroup

	works map[event.RunID]*work // the runs on which it works now
}

// startHost calls the user's functions for new agents, and serves them.
func (t *trial) startHost() (*host, error) {
	h := &host{trial: t, holder: event.HolderID(rand.Text()), works: map[event.RunID]*work{}, agents: map[event.AgentName]steps.Agent{}}
	h.life, h.end = context.WithCancelCause(probe.With(context.Background(), h.attach))
	if t.test.Agents != nil {
		maps.Copy(h.agents, t.test.Agents(h.effect))
	}
	// The empty name belongs to the tested agent.
	if _, ok := h.agents[""]; ok {
		return nil, errors.New("stepstest: each of the Agents needs a name")
	}
	h.agents[""] = t.test.newAgent(h.effect)
	for name, agent := range h.agents {
		if agent == nil {
			return nil, fmt.Errorf("stepstest: the agent %q is nil", name)
		}
	}
	for name, agent := range h.agents {
		serving := steps.Host{
			Result: true, Agent: name, Prefix: t.prefix, Holder: h.holder, LeaseMs: longLeaseMs,
			OnEnd: h.ended, Logger: t.test.cluster.logger(),
		}
		if name == "" {
			serving.Summarize = t.test.Summarize
		}
		h.served.Go(func() {
			if err := serving.Serve(h.life, t.test.cluster.Client, agent); err != nil {
				t.change(func() { t.serveErr = err })
			}
		})
	}
	return h, nil
}

func (h *host) isDead() bool { return h.life.Err() != nil }

// stop lets the host die, if it lives. It returns when the host can write nothing more.
func (h *host) stop() {
	h.end(probe.ErrCrash)
	h.served.Wait()
}

// ended keeps the error of an agent for the test's report, because readers of the run do not get it.
func (h *host) ended(run event.Run, err error) {
	h.trial.change(func() {
		if err != nil && !errors.Is(err, probe.ErrCrash) {
			h.trial.failures[run.RunID] = err
		}
	})
}

// effect is the [Effect] of this host's agents.
func (h *host) effect(name, key string) {
	from := findCaller() // the line in the user's code, and which goroutine it runs in
	t := h.trial
	t.mu.Lock()
	defer t.mu.Unlock()
	if h.isDead() {
		return
	}
	e := effect{name: name, key: key, host: h, line: from.line}
	if !from.inAgent {
		// The effect comes from a step's function or another goroutine, and has no context that names its step. So record all
		// steps whose functions run now.
		e.during = h.calls(func(c *call) bool { return c.running > 0 })
	}
	t.effects = append(t.effects, e)
}

// calls returns the open steps for which wanted is true, the oldest first. The caller holds the mutex.
func (h *host) calls(wanted func(*call) bool) (found []*call) {
	for _, w := range h.works {
		for _, c := range w.calls {
			if c.open && wanted(c) {
				found = append(found, c)
			}
		}
	}
	slices.SortFunc(found, func(a, b *call) int { return a.number - b.number })
	return found
}

// call is one call of a step on one host.
type call struct {
	probe.Step
	line    line // where the user's code has called the step
	number  int  // it grows with each call in the trial
	open    bool // it has not returned
	running int  // attempts whose function has not ended

	inGoroutine bool // a goroutine that the user's code has started has called it
}

// work follows one run on one host. It implements [probe.Probe].
type work struct {
	host  *host
	run   event.Run
	state probe.Run        // tells whether the run only waits
	calls map[string]*call // the newest with each name
}

// attach makes the probe for a run on which the host begins to work.
func (h *host) attach(run event.Run, state probe.Run) probe.Probe {
	w := &work{host: h, run: run, state: state, calls: map[string]*call{}}
	h.trial.change(func() { h.works[run.RunID] = w })
	return w
}

// Called records that a step was called.
func (w *work) Called(s probe.Step) {
	from, t := findCaller(), w.host.trial
	t.change(func() {
		c := &call{Step: s, line: from.line, number: t.changes, open: true, inGoroutine: !from.inAgent && !from.inStep}
		w.calls[s.Name] = c
		t.keys = append(t.keys, s.Key) // the trial masks these keys in its result, so that trials can be compared
		// With goroutines, the run's messages have no fixed order.
		t.parallel[w.run.RunID] = t.parallel[w.run.RunID] || c.inGoroutine
	})
}

func (w *work) Returned(s probe.Step) { w.host.trial.change(func() { w.calls[s.Name].open = false }) }

// Reached records a point, and lets the host die if the trial has chosen that point.
func (w *work) Reached(kind probe.Point, s probe.Step) {
	h, t := w.host, w.host.trial
	// The site identifies the same point in another trial. A child run has another thread than the tested run.
	p := point{kind: kind, step: s.Name, inChild: w.run.ThreadID != t.thread(), agent: w.run.Agent, at: time.Now()}
	if p.site == t.slow.site {
		_ = sleep.For(h.life, t.slow.delay) // it ends early when the host dies
	}
	t.change(func() {
		// The point gets the line of its step. Before and After enclose one attempt of the step's function.
		if c := w.calls[s.Name]; c != nil {
			switch p.line, p.inGoroutine = c.line, c.inGoroutine; kind {
			case probe.Before:
				c.running++
			case probe.After:
				c.running--
			}
		}
		if t.crash != nil || h.isDead() {
			// A trial has only one crash, and records no points after it.
			return
		}
		if t.points = append(t.points, p); t.diesAt(p) {
			// All open steps are cut off by the crash.
			t.crash, t.cutOff = &p, h.calls(func(*call) bool { return true })
			h.end(probe.ErrCrash)
		}
	})
}

// Left records that the host no longer works on the run.
func (w *work) Left() {
	w.host.trial.change(func() {
		if w.host.works[w.run.RunID] == w {
			delete(w.host.works, w.run.RunID)
		}
	})
}
