package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
)

// question is a permission that the agent asks for. A question ends the run with an interrupt, and the run
// that answers it continues. The agent's turn lasts during all of this.
type question struct {
	params json.RawMessage
	answer chan json.RawMessage
	stored chan struct{} // closed when the run that it ended is in the log
	id     string        // of the interrupt: <run>-ask-<epoch>; empty until a turn poses it
}

// reply gives the agent an answer. Only the first one counts.
func (q *question) reply(answer json.RawMessage) {
	select {
	case q.answer <- answer:
	default:
	}
}

func interruptID(run event.RunID, epoch event.Epoch) string {
	return fmt.Sprintf("%s-ask-%d", run, epoch)
}

// askingRun returns the run that asked the question.
func askingRun(interrupt string) (event.RunID, bool) {
	i := strings.LastIndex(interrupt, "-ask-")
	if i < 0 {
		return "", false
	}
	return event.RunID(interrupt[:i]), true
}

// ask sends a question to the client. If another question is open, it waits until that one is answered. The returned
// function waits for the answer.
func (h *Host) ask(s *session, params json.RawMessage) func(context.Context) json.RawMessage {
	q := &question{params: params, answer: make(chan json.RawMessage, 1), stored: make(chan struct{})}
	s.mu.Lock()
	if s.loading != nil {
		q.reply(translation.CancelledAnswer)
	} else {
		s.questions = append(s.questions, q)
	}
	t, agent := s.turn, s.process
	s.mu.Unlock()
	if t != nil {
		t.mu.Lock()
		t.pose()
		t.mu.Unlock()
	}
	h.wake(s)
	return func(ctx context.Context) json.RawMessage {
		select {
		case answer := <-q.answer:
			return answer
		case <-ctx.Done():
		}
		s.takeQuestions(func(other *question) bool { return other == q })
		if t := s.presentTurn(); t != nil && agent.Err() == nil { // the agent no longer wants the answer
			h.spawn(func() { t.closeQuestion(q) })
		}
		return translation.CancelledAnswer
	}
}

// takeQuestions removes and returns the waiting questions for which take returns true.
func (s *session) takeQuestions(take func(*question) bool) (taken []*question) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.questions = slices.DeleteFunc(s.questions, func(q *question) bool {
		ok := take(q)
		if ok {
			taken = append(taken, q)
		}
		return ok
	})
	return taken
}

// nextQuestion detaches the open run, and returns it with the first waiting question. If one of them is missing, it
// does nothing.
func (s *session) nextQuestion() (q *question, run *heldRun, others []*question) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil || len(s.questions) == 0 {
		return nil, nil, nil
	}
	q, run = s.questions[0], s.open
	s.questions, s.open = s.questions[1:], nil
	return q, run, slices.Clone(s.questions)
}

// pose ends the open run with the first waiting question, if it can. The caller holds t.mu.
func (t *turn) pose() {
	if t.stopped {
		t.dismissWaiting()
	}
	if t.stopped || t.ending || t.done || t.asking != nil {
		return
	}
	q, run, others := t.s.nextQuestion()
	if q == nil {
		return
	}
	q.id, t.asking = interruptID(run.id(), run.handle.Epoch()), q
	run.last(func(s *translation.Scribe) []event.Event {
		out := s.Announce(q.params)
		for _, other := range others {
			out = append(out, s.Announce(other.params)...)
		}
		return append(out, s.Ask(run.thread(), q.id, q.params)...)
	})
	t.h.spawn(func() {
		defer close(q.stored)
		if run.close() != nil { // the run no longer belongs to this host
			t.leave()
		}
	})
}

// dismiss answers all questions of a stopped turn, as ACP demands. The caller holds t.mu.
func (t *turn) dismiss() {
	if t.asking != nil {
		t.asking.reply(translation.CancelledAnswer)
	}
	t.dismissWaiting()
}

func (t *turn) dismissWaiting() {
	for _, q := range t.s.takeQuestions(func(*question) bool { return true }) {
		t.run.write(func(s *translation.Scribe) []event.Event { return s.Announce(q.params) })
		q.reply(translation.CancelledAnswer)
	}
}

// openQuestion returns the id of the interrupt whose answer the turn waits for, or "".
func (t *turn) openQuestion() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asking == nil || t.done {
		return ""
	}
	return t.asking.id
}

// answered gives the agent the answer from a run. The run then gets the agent's next updates. It returns false
// if this turn does not wait for that answer. If the answer cannot be understood, the turn is stopped, and the run
// ends with an error.
func (t *turn) answered(run *heldRun) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.asking
	if t.done || q == nil {
		return false
	}
	status, payload, ok := run.input.AnswerTo(q.id)
	if !ok {
		return false
	}
	run.scribe = t.run.scribe.Continue(run.id(), run.handle.Epoch())
	if run.mark(t.native) != nil {
		run.stopped()
		return true
	}
	response, err := translation.Answer(status, payload, q.params)
	if err != nil && !t.stopped { // the log has this answer, so there can be no other one
		t.invalid = err
	}
	if err != nil || run.ctx.Err() != nil {
		t.stopLocked()
	}
	if t.stopped {
		response = translation.CancelledAnswer
	}
	t.asking = nil
	t.take(run)
	run.write(func(s *translation.Scribe) []event.Event {
		s.Answered(response)
		return nil
	})
	q.reply(response)
	t.pose()
	t.resume()
	return true
}

func (t *turn) resume() {
	t.s.stir()
	select {
	case t.resumed <- struct{}{}:
	default:
	}
}

// closeQuestion answers an open question with "cancelled", because the agent does not wait for it any more.
func (t *turn) closeQuestion(q *question) {
	t.mu.Lock()
	open := t.asking == q && !t.done
	t.mu.Unlock()
	if !open {
		return
	}
	select {
	case <-q.stored:
	case <-t.over.Done():
		return
	}
	if err := t.h.answer(t.over, q.id, "cancelled", nil); err != nil && t.over.Err() == nil {
		t.h.log.Warn("an interrupt cannot be withdrawn", "interrupt", q.id, "error", err)
	}
}

// leave stops a turn whose question this host will not get an answer to, because the session continues elsewhere.
func (t *turn) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopLocked()
	t.done = true
	t.s.setOpen(nil)
	t.resume()
}

// withdraw returns the run for the end of the agent's turn, if the turn ended while a question was open. If
// the agent has ended, there is no such run: the question stays open, and the next agent gets the answer.
func (t *turn) withdraw(err error) *heldRun {
	for {
		t.mu.Lock()
		q, left := t.asking, t.done
		t.ending = true
		t.done = t.done || errors.Is(err, jsonrpc.ErrClosed) && !t.stopped || t.h.ctx.Err() != nil
		over := t.done
		run := t.s.detach()
		t.mu.Unlock()
		if left {
			t.s.dropLate()
		}
		if run != nil || over || q == nil {
			return run
		}
		t.closeQuestion(q)
		select {
		case <-t.resumed:
		case <-time.After(time.Second):
			t.checkQuestion()
		case <-t.h.ctx.Done():
		}
	}
}

// checkQuestion leaves the turn if its question was answered by a run that this host does not get.
func (t *turn) checkQuestion() {
	interrupt := t.openQuestion()
	if interrupt == "" {
		return
	}
	now, err := look(t.over, t.h.cfg.Client, t.s.id)
	i := slices.IndexFunc(now.Interrupts, func(q event.Interrupt) bool { return q.InterruptID == interrupt })
	if err != nil || i < 0 || now.Interrupts[i].Status == event.InterruptPending {
		return
	}
	by, err := t.h.cfg.Client.Run(t.over, now.Interrupts[i].ByRunID, viewNow)
	elsewhere := by.Ended || by.Lease != nil && by.Lease.Holder != t.h.cfg.Name
	if err == nil && elsewhere && t.openQuestion() == interrupt {
		t.leave()
	}
}

// cancelledFor reports whether the cluster has cancelled the turn's question because a queued run has got its turn. The
// input of that run has no answer.
func (t *turn) cancelledFor(run *heldRun) bool {
	interrupt := t.openQuestion()
	if interrupt == "" {
		return false
	}
	now, err := look(t.over, t.h.cfg.Client, t.s.id)
	return err == nil && slices.ContainsFunc(now.Interrupts, func(q event.Interrupt) bool {
		return q.InterruptID == interrupt && q.ByRunID == run.id()
	})
}
