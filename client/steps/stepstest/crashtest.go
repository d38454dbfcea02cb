package stepstest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// This file has [CrashTest]. It executes the agent many times, and each execution is a trial. Two trials without a crash give
// the expected result, and the list of points at which a host can die. Each further trial crashes at one of these points.

// Effect reports something that the agent does to the world, such as a payment. key is its idempotency key, or empty. Within
// one run, calls with the same name and key count once. Each call without a key counts. Any goroutine may call it.
type Effect func(name, key string)

// Options has what an agent needs in a crash test. The zero value has the defaults.
type Options struct {
	// Input is the RunAgentInput of the run. It is encoded with encoding/json, and must be an object or nil.
	Input any
	// Answer returns the payload of the decision on an interrupt. The test then continues with the run that resumes it.
	Answer func(event.ListedInterrupt) any
	// Agents returns the agents for children, by their names. Each host calls it. The tested agent gets the children without a name.
	Agents func(Effect) map[event.AgentName]steps.Agent
	// Concurrency is how many crashes are tried at once. 0 means 8. Use 1 if the agents of different hosts share variables.
	Concurrency int
	// Timeout is how long the agent may work for one run, with its children and resuming runs. 0 means 30 s.
	Timeout time.Duration
	// Status is what the run must reach without a crash, usually [event.StatusCompleted]. After interrupts, the last run counts.
	// Without it, an agent that always fails in the same way passes the test.
	Status event.Status
	// Metadata is that of the run, and of the runs that resume its interrupts. It is encoded as Input is.
	Metadata any
	// Summarize is that of the tested agent's host. To test summaries, give Input enough messages.
	Summarize *steps.Summarize
}

// CrashTest fails the test unless the agent survives the death of its host at each point. It returns the number of crashes.
//
// It runs the agent undisturbed, and then again for each point: before the function of each step, inside its text, after that
// function, after its result is stored, during each wait, and before the end of the run. There the host dies, and a new host
// continues with a new agent from newAgent. Waits are skipped. The agent needs a scripted model, and must return when its
// context ends.
//
// Each run must have the status, the result, the transcript and the effects of the undisturbed one, apart from ids and times.
// If the crash interrupts a step with [steps.NoRepeat], the run must only end, and no effect must come twice.
// The failure names the point, its line, and the first difference.
//
// If goroutines share the name of a step, a further run makes the first of these steps slow, to see whether they can overlap.
//
// The test sees only the path that this input takes, and only the effects that the agent reports. It finds a mistake that
// depends on chance, such as the order of a map, only if that changes one of the runs.
func CrashTest(t testing.TB, newAgent func(Effect) steps.Agent, o Options) (points int) {
	t.Helper()
	points, err := TryCrashes(t, newAgent, o)
	if err != nil {
		t.Fatal(err)
	}
	return points
}

// TryCrashes is like [CrashTest], but returns what it finds as an error.
func TryCrashes(t testing.TB, newAgent func(Effect) steps.Agent, o Options) (points int, err error) {
	t.Helper()
	if newAgent == nil || o.Concurrency < 0 || o.Timeout < 0 {
		return 0, errors.New("stepstest: newAgent must not be nil, and Concurrency and Timeout must not be negative")
	}
	o.Concurrency, o.Timeout = cmp.Or(o.Concurrency, 8), cmp.Or(o.Timeout, 30*time.Second)
	cluster := NewCluster(t)
	defer cluster.Stop()
	// All trials share the cluster's clock. The scheduler moves it over their waits, when all of them are idle.
	c := &crashTest{Options: o, newAgent: newAgent, cluster: cluster, scheduler: newScheduler(cluster)}
	if err := c.runUndisturbed(); err != nil {
		return 0, err
	}
	// Log it if an agent fails even without a crash, except where the test expects that status of its last run. who is the name
	// of a run in messages, and is empty for the first run.
	unexpected := func(r runReport) bool {
		return r.code == "agent_failed" && (r.who != c.first.last.who || r.status != o.Status)
	}
	if at := slices.IndexFunc(c.first.runs, unexpected); at >= 0 {
		t.Logf("stepstest: %s fails even without a crash: %s", cmp.Or(c.first.runs[at].who, "the run"), c.first.runs[at].failure)
	}
	if points, err = c.tryPoints(); err != nil {
		return points, err
	}
	return points, c.trySlowSteps()
}

// crashTest is the state of one call of TryCrashes.
type crashTest struct {
	Options
	newAgent  func(Effect) steps.Agent
	cluster   *Cluster
	scheduler *scheduler

	first, second *report // without a crash
}

// finding makes an error that describes a fault of the tested agent. It is for people, so it has whole sentences.
func finding(format string, args ...any) error { return fmt.Errorf(format, args...) }

// unscripted is the error for an agent that behaves differently each time, even without a crash.
func unscripted(d *difference) error {
	return finding("Two runs without a crash differ.\n%s\n"+
		"The agent needs a scripted model, and must not decide by the clock, a random number or an order that changes.", d.text)
}

// runUndisturbed makes the two trials without a crash, and checks that they agree.
func (c *crashTest) runUndisturbed() (err error) {
	never := func(point) bool { return false }
	if c.first, err = newTrial(c, never).run(); err != nil {
		return err
	}
	if err := c.checkStatus(c.first.last); err != nil {
		return err
	}
	if c.second, err = newTrial(c, never).run(); err != nil {
		return err
	}
	// The field "there" is how a message refers to the trial in want.
	if d := (comparison{got: c.second, want: c.first, there: "in the first run"}).difference(); d != nil {
		return unscripted(d)
	}
	return nil
}

func (c *crashTest) checkStatus(last runReport) error {
	if c.Status == "" || last.status == c.Status {
		return nil
	}
	why := last.failure
	if last.status == event.StatusWaiting {
		why = "It ends with an interrupt. Set Answer."
	}
	return finding("Without a crash, %s ends as %s, not as %s.\n%s", cmp.Or(last.who, "the run"), last.status, c.Status, why)
}

// tryPoints tries several points at once. It returns the error of the earliest one that fails.
func (c *crashTest) tryPoints() (points int, err error) {
	newIdentifier, ids := c.pointIDFactory(), []pointID{}
	identify := newIdentifier()
	for _, p := range c.first.points {
		ids = append(ids, identify(p))
	}
	var next, crashes atomic.Int64
	var failed atomic.Bool
	var workers sync.WaitGroup
	errs := make([]error, len(ids))
	for range min(c.Concurrency, len(ids)) {
		workers.Go(func() {
			for !failed.Load() {
				// Take the next point. Each trial counts its own points, and dies at the one with this id.
				at, identify := int(next.Add(1)-1), newIdentifier()
				if at >= len(ids) {
					return
				}
				crashed, err := c.try(func(p point) bool { return identify(p) == ids[at] })
				if errs[at] = err; err != nil {
					failed.Store(true)
				} else if crashed {
					crashes.Add(1)
				}
			}
		})
	}
	workers.Wait()
	return int(crashes.Load()), cmp.Or(errs...)
}

// try makes one trial with a crash, and compares it with the first trial. A trial can miss its point, for example that of a
// step that has lost a race. crashed is then false.
func (c *crashTest) try(diesAt func(point) bool) (crashed bool, err error) {
	got, err := newTrial(c, diesAt).run()
	if err != nil {
		return false, err
	}
	// The key of an effect can be random. So a differing key counts only if the two undisturbed trials agree on it.
	against := comparison{got: got, want: c.first, again: c.second, there: "without a crash"}
	if got.crash == nil {
		against.there = "in the first run"
	}
	switch d := against.difference(); {
	case d == nil:
		return got.crash != nil, nil
	case got.crash == nil:
		return false, unscripted(d)
	default:
		return true, finding("The run differs%s.\n%s\n%s", got.crash.after(), d.text, cmp.Or(d.advice, rulesAdvice))
	}
}

const rulesAdvice = "A new host skips finished steps, and runs the code outside steps again. Does a step write a variable that " +
	"later code reads? Does code outside steps use the clock, a random number, or an order that changes?"

// pointID identifies a point in each trial, also if parallel steps end in another order. It is the nth time that the trial
// reaches a site, which is a kind of point in a certain step.
type pointID struct {
	site
	nth int
}

// pointIDFactory returns a factory. Each call of the factory gives the function that numbers the points of one trial.
//
// The name of a step can contain an id that is new in each trial. So a name is part of a point's id only if both undisturbed
// trials have it. All other steps share the name "?".
func (c *crashTest) pointIDFactory() func() func(point) pointID {
	inSecond := map[site]bool{}
	for _, p := range c.second.points {
		inSecond[p.site] = true
	}
	fixed := map[site]bool{}
	for _, p := range c.first.points {
		fixed[p.site] = inSecond[p.site]
	}
	return func() func(point) pointID {
		counts := map[site]int{}
		return func(p point) pointID {
			if !fixed[p.site] {
				p.step = "?"
			}
			counts[p.site]++
			return pointID{p.site, counts[p.site]}
		}
	}
}
