//go:build e2e

package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/proptest/sim/program"
)

// input is the RunAgentInput of a job. It has only the label, and hosts look the program up.
type input struct {
	Messages []message `json:"messages,omitempty"`
	Resume   []resume  `json:"resume,omitempty"`
	Props    struct {
		Job string `json:"job"`
	} `json:"forwardedProps"`
}

type message struct {
	ID      string `json:"id"`
	Role    string `json:"role"`
	Content string `json:"content"`
}

type resume struct {
	InterruptID string         `json:"interruptId"`
	Status      string         `json:"status"`
	Payload     map[string]any `json:"payload"`
}

func inputOf(job *program.Job) (in input) {
	in.Props.Job = job.Label
	return in
}

// interpreter performs a program in one stay.
type interpreter struct {
	*simulation
	stay *stay
}

// agent is the agent of all hosts.
func (s *simulation) agent(ctx context.Context, on *host, r event.Run) (err error) {
	if s.overlaps {
		return s.slowAgent(ctx, r)
	}
	if s.refunds {
		return s.refundAgent(ctx, r)
	}
	conversation, err := steps.History(ctx)
	if err != nil {
		return err
	}
	var in input
	if err := json.Unmarshal(conversation.Input, &in); err != nil {
		return err
	}
	job := s.jobs[in.Props.Job]
	if job == nil { // the input of a schedule names none
		s.locked(func() { job = s.scheduleOf(r.ThreadID).jobFor(r.ThreadID) })
	}
	x := interpreter{s, &stay{host: on, Run: r, job: job, messages: conversation.Messages}}
	x.note(fmt.Sprintf("%s performs %s%v", on.name, job.Label, s.terms[job]), func(now moment) {
		x.stay.began, s.stays, s.history.run(r.RunID).job = now, append(s.stays, x.stay), job
	})
	if isInquiry(x.stay.origin()) {
		return x.raiseAgain(ctx)
	}
	if s.original != nil {
		x.wakeLostHosts()
	}
	body := job.Program
	if in.Resume != nil {
		body = job.Answered
		if err := x.checkFirstInput(ctx); err != nil {
			return x.throw(err)
		}
	}
	if err := x.perform(ctx, body); err != nil {
		return x.throw(err)
	}
	return steps.Return(ctx, job.Label)
}

// checkFirstInput is called in a run with a decision.
func (x interpreter) checkFirstInput(ctx context.Context) error {
	first, err := steps.TypedAgent[input, string](x.stay.Agent).FirstInput(ctx)
	if err != nil && !errors.Is(err, client.ErrNoFirstInput) {
		return err
	}
	if err != nil || first.Resume != nil || first.Props.Job != x.stay.job.Label && x.stay.ScheduledAt == 0 {
		x.locked(func() {
			x.breaks("an answer keeps the first input", x.stay.ThreadID, "%v gets %+v and %v", x.stay, first, err)
		})
	}
	return nil
}

func (x interpreter) throw(err error) error {
	x.note(fmt.Sprintf("the agent ends with %q", err), func(moment) { x.stay.ending = err })
	return err
}

// note adds a line to the history, unless the host is dead. Its goroutines go on for a moment, but a process would not.
func (x interpreter) note(text string, add func(moment)) {
	if !x.stay.host.dead() {
		x.history.note(x.stay.ThreadID, fmt.Sprintf("%v: %s", x.stay, text), add)
	}
}

// thrown is the failure of an instruction on its way out of a program. Any other error means that the work has stopped.
type thrown struct {
	error
	by          *program.Site
	compensated bool // a try has performed its catch, and thrown it on
}

func (t *thrown) Unwrap() error { return t.error }

// thrownIn returns the failures of the instructions that have ended a scope.
func thrownIn(err error) (all []*thrown) {
	switch e := err.(type) {
	case *thrown:
		return []*thrown{e}
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			all = append(all, thrownIn(part)...)
		}
	}
	return all
}

func isStop(err error) bool { return err != nil && thrownIn(err) == nil }

func (x interpreter) perform(ctx context.Context, p program.Program) error {
	for _, it := range p {
		if err := x.do(ctx, x.sites[it.Label]); err != nil {
			return err
		}
	}
	return nil
}

func (x interpreter) do(ctx context.Context, it *program.Site) error {
	switch it.Op {
	case program.OpStep, program.OpTool:
		return x.step(ctx, it)
	case program.OpNap, program.OpInbox, program.OpCall, program.OpDefer:
		x.note(it.Label+" is called", func(now moment) { x.waits = append(x.waits, &outcome{moment: now, stay: x.stay, Site: it}) })
		value, err := x.wait(ctx, it)
		return x.got(ctx, it, value, err)
	case program.OpParallel:
		return x.parallel(ctx, it)
	case program.OpRace:
		return x.race(ctx, it)
	case program.OpTry:
		return x.try(ctx, it)
	case program.OpFail:
		err := &thrown{error: errors.New(it.Label + " fails the agent"), by: it}
		if it.Panics {
			panic(x.throw(err))
		}
		return err
	}
	return fmt.Errorf("the interpreter lacks the op %s", it.Op)
}

// got notes the outcome of a step, and returns what its caller makes of it.
func (x interpreter) got(ctx context.Context, it *program.Site, value string, err error) error {
	failure, failed := errors.AsType[*steps.Error](err)
	if err != nil && !failed {
		return err
	}
	if failed && errors.Is(context.Cause(ctx), steps.ErrTimeout) { // the step around it is over
		return ctx.Err()
	}
	o := &outcome{stay: x.stay, Site: it, value: value, failure: failure, declined: errors.Is(err, errDeclined)}
	text := fmt.Sprintf("%s gives %q", it.Label, value)
	if failed {
		text = fmt.Sprintf("%s gives the error %q %s", it.Label, failure.Text, failure.Code)
	}
	x.note(text, func(now moment) { o.moment, x.outcomes = now, append(x.outcomes, o) })
	if failed && it.Uncaught {
		return &thrown{error: err, by: it}
	}
	return nil
}

func (x interpreter) wait(ctx context.Context, it *program.Site) (value string, err error) {
	switch it.Op {
	case program.OpNap:
		return "", steps.Sleep(ctx, it.Name, millis(it.Ms))
	case program.OpCall:
		return steps.Call[string](ctx, it.Name, x.childOf(it.Child))
	case program.OpDefer:
		var on []event.Status
		for _, status := range it.On {
			on = append(on, event.Status(status))
		}
		return "", steps.Defer(ctx, it.Name, x.childOf(it.Child), on...)
	}
	inputs, err := steps.Inbox(ctx, it.Name, millis(it.WaitMs))
	var received []string
	for _, in := range inputs {
		received = append(received, in.Messages[0].Text())
	}
	return strings.Join(received, " "), err
}

func (x interpreter) childOf(job *program.Job) steps.Child {
	return steps.Child{Input: inputOf(job), Agent: x.terms[job].agent, Limit: (*event.Limit)(job.Limit), Timeout: millis(job.TimeoutMs)}
}

func (x interpreter) parallel(ctx context.Context, it *program.Site) error {
	ended := make(chan error, len(it.Branches))
	for _, branch := range it.Branches {
		go func() { ended <- x.perform(ctx, branch) }()
	}
	var errs []error
	for range it.Branches {
		err := <-ended
		if err != nil && it.Eager {
			return err
		}
		errs = append(errs, err)
	}
	if at := slices.IndexFunc(errs, isStop); at >= 0 {
		return errs[at]
	}
	return errors.Join(errs...)
}

// race cancels the loser at once. Stored results return in any order, so the first branch wins if both have one.
func (x interpreter) race(ctx context.Context, it *program.Site) error {
	lost := errors.New("the wait has lost its race")
	racing, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var errs [2]error
	var both sync.WaitGroup
	for i, branch := range it.Branches {
		both.Go(func() {
			if err := x.perform(racing, branch); !errors.Is(err, lost) {
				errs[i] = err
			}
			if !isStop(errs[i]) {
				cancel(lost)
			}
		})
	}
	both.Wait()
	return cmp.Or(errs[:]...)
}

func (x interpreter) try(ctx context.Context, it *program.Site) error {
	err := x.perform(ctx, it.Inner)
	if err == nil || isStop(err) {
		return err
	}
	if err := x.perform(ctx, it.Catch); err != nil || !it.Rethrows {
		return err
	}
	for _, t := range thrownIn(err) {
		t.compensated = true
	}
	return err
}

// word is the result of a step. Some steps store it as an object.
type word struct {
	text     string
	asObject bool
}

func (w word) MarshalJSON() ([]byte, error) {
	if w.asObject {
		return json.Marshal(map[string]string{"word": w.text})
	}
	return json.Marshal(w.text)
}

func (w *word) UnmarshalJSON(raw []byte) error {
	var object struct{ Word *string }
	if object.Word = &w.text; raw[0] == '{' {
		return json.Unmarshal(raw, &object)
	}
	return json.Unmarshal(raw, &w.text)
}

func (x interpreter) step(ctx context.Context, it *program.Site) error {
	fn := func(ctx context.Context, s *steps.Step) (word, error) { return x.attempt(ctx, it, s) }
	if r := it.Retry; r != nil {
		retry := steps.Retry{Attempts: r.Attempts, Delay: millis(r.DelayMs)}
		if r.Unless == program.Declined {
			retry = retry.When(func(err error) bool { return !errors.Is(err, errDeclined) })
		}
		fn = steps.WithRetry(retry, fn)
	}
	var options []steps.Option
	if it.Once {
		options = append(options, steps.NoRepeat)
	}
	if it.TimeoutMs > 0 {
		options = append(options, steps.WithTimeout(millis(it.TimeoutMs)))
	}
	call := steps.Do[word]
	if it.Op == program.OpTool {
		call = steps.Tool[word]
	}
	result, err := call(ctx, it.Name, fn, options...)
	return x.got(ctx, it, result.text, err)
}

var errDeclined = errors.New("the card was declined")

// refusal is the error of a step's function.
type refusal struct{ text, code string }

func (r *refusal) Error() string { return r.text }
func (r *refusal) Code() string  { return r.code }

func (r *refusal) Unwrap() error {
	if r.code == program.Declined {
		return errDeclined
	}
	return nil
}

// attempt is the function of a step.
func (x interpreter) attempt(ctx context.Context, it *program.Site, s *steps.Step) (word, error) {
	a := &attempt{stay: x.stay, Site: it, key: s.Key, number: s.Attempt, word: fmt.Sprint("w", x.words.Add(1))}
	x.note(fmt.Sprintf("%s begins attempt %d with the word %s and the key %.6s", it.Label, a.number, a.word, a.key), func(now moment) {
		a.began, x.attempts = now, append(x.attempts, a)
	})
	end := func(how attemptEnd, err error) error {
		x.note(fmt.Sprintf("%s %s", it.Label, how), func(now moment) { a.ended, a.end, a.err = now, how, err })
		return err
	}
	if err := x.work(ctx, a, s); isStop(err) {
		return word{}, end(cutOff, err)
	} else if err != nil {
		return word{}, end(threw, err)
	}
	_, repaired := x.repaired.Load(it.Label)
	failure := &refusal{it.Label + " fails with " + a.word + ".", it.Code}
	switch {
	case !it.Fails && a.number > it.Flaky && (!it.Outage || repaired):
		return word{a.word, it.JSON}, end(returned, nil)
	case it.Panics:
		panic(end(panicked, failure))
	case it.Crashes:
		defer x.stay.host.kill()
		return word{}, end(crashed, failure)
	case it.Hangs:
		defer func() { <-x.stay.host.life.Done() }()
		return word{}, end(hung, failure)
	}
	return word{}, end(threw, failure)
}

// work does what an attempt does before it fails or returns.
func (x interpreter) work(ctx context.Context, a *attempt, s *steps.Step) error {
	if a.Thinks {
		s.Reasoning(a.word)
	}
	if a.Speaks {
		s.Text(a.word)
		padding := 0
		if strings.HasSuffix(a.word, "1") {
			padding = 9000 // nodes compress such an event for the log
		}
		s.Emit(event.Event{Raw: fmt.Appendf(nil, `{"type":"STATE_SNAPSHOT","snapshot":%q,"rawEvent":"%*s"}`, a.word, padding, "")})
	}
	for _, id := range a.Calls {
		s.ToolCall(id, "tool", word{text: a.word, asObject: true})
	}
	if a.Asks {
		if err := steps.Interrupt(ctx, x.interruptOf(a.Instruction)); err != nil {
			return err
		}
	}
	if err := x.perform(ctx, a.Inner); err != nil {
		return err
	}
	if err := sleep.For(ctx, millis(a.Ms)); err != nil {
		return err
	}
	if a.Speaks {
		s.Text(".")
	}
	return nil
}
