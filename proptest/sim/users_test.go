//go:build e2e

package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/proptest/sim/program"
)

// ask is a message of a user. The label of its job is its text, and the id of its run.
type ask struct {
	job     *program.Job
	thread  event.ThreadID
	after   time.Duration // the ask before it in its thread
	onBusy  string
	startIn time.Duration
	sent    moment
}

// decision is an approval that a user has sent.
type decision struct {
	moment // of the cluster's response
	job    *program.Job
	thread event.ThreadID
	again  bool
	err    error
}

// retry is a request to continue a failed run.
type retry struct {
	moment // of the cluster's response
	of     *run
	next   *run // nil after an error
	forced bool
	err    error
}

// plan makes the asks of some chats.
func (s *simulation) plan(g *program.Generator) {
	d := roll(s.seed, "asks")
	for chat := range 2 + d.IntN(2) {
		for range pick(d, 1, 1, 2, 3) {
			a := &ask{job: g.Job(), thread: event.ThreadID(fmt.Sprint("chat", chat+1)), after: d.upTo(stormTime / 4), onBusy: "enqueue"}
			if d.chance(0.12) {
				a.onBusy = "interrupt"
			}
			if d.chance(0.1) {
				a.startIn = d.upTo(3 * time.Second)
			}
			s.asks = append(s.asks, a)
			s.learn(a.job)
			if label := a.job.Label + webhookMark; roll(s.seed, label).chance(0.3) {
				s.jobs[label] = &program.Job{Label: label}
			}
		}
	}
}

func (s *simulation) startUsers() {
	for _, chat := range groups(s.asks, func(a *ask) event.ThreadID { return a.thread }) {
		s.act(func() {
			for _, a := range chat {
				if s.rest(a.after) {
					s.ask(a)
				}
			}
			if s.deletes && chat[0].thread == deletedChat {
				s.deleteChat()
			}
		})
	}
	d := roll(s.seed, "cancels")
	for n := range pick(d, 0, 0, 1, 2, 4) {
		s.act(func() { s.cancelAny(roll(s.seed, "cancel", n)) })
	}
}

// act runs what a user does in the background.
func (s *simulation) act(user func()) {
	s.busy.Add(1)
	s.goroutines.Go(func() {
		defer s.busy.Add(-1)
		user()
	})
}

// rest reports whether the simulation still runs after a time.
func (s *simulation) rest(d time.Duration) bool { return sleep.For(s.ctx, d) == nil }

// expect notes an error of a user's request, unless it is one of those that can be right.
func (s *simulation) expect(thread event.ThreadID, err error, possible ...error) {
	if s.retention {
		possible = append(possible, event.ErrRunDeleted)
	}
	if s.forgets() {
		possible = append(possible, event.ErrRunNotFound)
	}
	if err != nil && s.ctx.Err() == nil && !slices.ContainsFunc(possible, func(p error) bool { return errors.Is(err, p) }) {
		s.locked(func() { s.breaks("requests succeed", thread, "%v", err) })
	}
}

func (s *simulation) create(n client.NewRun, job *program.Job, in input) (r *run, err error) {
	n.Input, _ = json.Marshal(in) // it is plain data
	n.TakeoverMs = new(s.window().Milliseconds())
	s.locked(func() {
		r = s.history.run(n.RunID)
		r.job = job
	})
	if n.RetainMs != nil {
		s.note(n.ThreadID, fmt.Sprintf("retention keeps %s for %d ms", n.RunID, *n.RetainMs), nil)
	}
	_, err = s.client.CreateRun(s.ctx, n)
	return r, err
}

func (s *simulation) ask(a *ask) {
	in := inputOf(a.job)
	in.Messages = []message{{ID: a.job.Label, Role: "user", Content: a.job.Label}}
	n := client.NewRun{RunID: event.RunID(a.job.Label), ThreadID: a.thread, OnBusy: a.onBusy, Limit: (*event.Limit)(a.job.Limit), TimeoutMs: a.job.TimeoutMs}
	terms := s.terms[a.job]
	n.Agent, n.KeepWaiting, n.Priority = terms.agent, terms.keepWaiting, terms.priority
	n.RetainMs = s.retainMs(roll(s.seed, "ask", a.job.Label), 0.2)
	if a.startIn > 0 {
		n.StartAt = event.Time(time.Now().Add(a.startIn).UnixMilli())
	}
	s.note(a.thread, fmt.Sprintf("the user asks for %s with %s, to start in %v%v", a.job.Label, a.onBusy, a.startIn, terms), func(now moment) { a.sent = now })
	r, err := s.create(n, a.job, in)
	if s.expect(a.thread, err); err == nil {
		s.act(func() { s.follow(r, a.job) })
	}
}

// follow is a user who wants a job done. The user approves its interrupt, and tries again after a failure. The user of
// a child only approves, because the retry of the caller continues the child.
func (s *simulation) follow(r *run, job *program.Job) {
	d, decisions := roll(s.seed, "user", job.Label), 0
	for tries := 0; r != nil && tries < 6; tries++ {
		select {
		case <-r.over:
		case <-s.ctx.Done():
			return
		}
		var status event.Status
		var isChild bool
		s.locked(func() { status, isChild = r.status(), r.isChild() })
		failed := status == event.StatusFailed
		switch {
		case status == event.StatusWaiting && !isChild && roll(s.seed, "withdraw", job.Label).chance(0.1):
			s.withdraw(d, r, job)
			return
		case status == event.StatusWaiting && isChild && s.inquire(r, job):
			return
		case status == event.StatusWaiting, decisions > 0 && (status == event.StatusCancelled || failed && decisions < 3 && d.chance(0.5)):
			r, decisions = s.approve(d, r.thread, job, decisions > 0), decisions+1
		case failed && !isChild && tries < 4:
			r = s.retry(d, r, job)
		default:
			return
		}
	}
}

// approve decides on the interrupt of a job, sometimes too late. It returns the run with the decision, or nil.
func (s *simulation) approve(d dice, thread event.ThreadID, job *program.Job, again bool) *run {
	if !s.rest(d.upTo(3 * time.Second)) {
		return nil
	}
	if again {
		s.repair(d, thread, job)
	}
	if roll(s.seed, "unclear", job.Label).chance(0.5) {
		s.decideUnclearly(thread, job)
	}
	in := decisionOn(job, true)
	id := event.RunID(fmt.Sprint(job.Label, resumeMark, s.words.Add(1)))
	r, err := s.create(client.NewRun{RunID: id, ThreadID: thread, OnBusy: "enqueue", RetainMs: s.retainMs(d, 0.6)}, job, in)
	s.note(thread, fmt.Sprintf("the user has approved %s with %s: %v", job.Label, id, verdict(err)), func(now moment) {
		s.decisions = append(s.decisions, &decision{now, job, thread, again, err})
	})
	if s.expect(thread, err, event.ErrInterruptNotPending); err != nil {
		return nil
	}
	if !again && d.chance(0.3) {
		after := d.upTo(time.Second)
		s.act(func() {
			if s.rest(after) {
				s.cancelRun(r.id, thread, time.Second)
			}
		})
	}
	return r
}

func decisionOn(job *program.Job, approved any) input {
	in := inputOf(job)
	in.Resume = []resume{{InterruptID: job.Interrupt().Label, Status: "resolved", Payload: map[string]any{"approved": approved}}}
	return in
}

// decideUnclearly sends a decision that the cluster must reject.
func (s *simulation) decideUnclearly(thread event.ThreadID, job *program.Job) {
	id := event.RunID(fmt.Sprint(job.Label, resumeMark, s.words.Add(1)))
	_, err := s.create(client.NewRun{RunID: id, ThreadID: thread, OnBusy: "enqueue"}, job, decisionOn(job, "false"))
	if s.expect(thread, err, event.ErrInvalidEvent, event.ErrInterruptNotPending); err == nil {
		s.locked(func() { s.breaks("an approval is a boolean", thread, "%s is accepted", id) })
	}
}

// withdraw cancels the interrupt of a run. Then somebody approves it.
func (s *simulation) withdraw(d dice, interrupted *run, job *program.Job) {
	s.note(interrupted.thread, fmt.Sprintf("the user cancels the question of %s", interrupted.id), nil)
	_, err := s.client.CancelWithQuestions(s.ctx, interrupted.id, "", time.Second)
	s.expect(interrupted.thread, err, event.ErrRunEnded)
	if r := s.approve(d, interrupted.thread, job, false); r != nil && err == nil {
		s.locked(func() { s.breaks("a cancelled question takes no answer", interrupted.thread, "%s is accepted", r.id) })
	}
}

// repair usually ends the outages of a job that a step has met.
func (s *simulation) repair(d dice, thread event.ThreadID, job *program.Job) {
	if !d.chance(0.85) {
		return
	}
	s.note(thread, "the user repairs "+job.Label, func(moment) {
		for _, p := range job.Sites() {
			if p.Outage && slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.Label == p.Label }) {
				s.repaired.Store(p.Label, true)
			}
		}
	})
}

// retry continues a failed run, with force if that is needed. It returns the next run, or nil.
func (s *simulation) retry(d dice, failed *run, job *program.Job) *run {
	if !s.rest(d.upTo(pick(d, 100*time.Millisecond, 2500*time.Millisecond))) {
		return nil
	}
	s.sendWebhook(failed, job)
	s.repair(d, failed.thread, job)
	if d.chance(0.3) {
		if next := s.retryFrom(d, failed, job); next != nil {
			return next
		}
	}
	asked := s.sendRetry(failed, job, false)
	if refusal, ok := errors.AsType[*event.NotRetryable](asked.err); ok && (refusal.Reason.Forceable() || refusal.Reason == event.RetryMovedOn) {
		asked = s.sendRetry(failed, job, true)
	}
	return asked.next
}

func (s *simulation) sendRetry(failed *run, job *program.Job, force bool) *retry {
	send := s.client.Retry
	if force {
		send = s.client.ForceRetry
	}
	created, err := send(s.ctx, failed.id)
	asked := &retry{of: failed, forced: force, err: err}
	s.note(failed.thread, fmt.Sprintf("the user has retried %s, force %t: %v %s", failed.id, force, verdict(err), created.RunID), func(now moment) {
		if asked.moment, s.retries = now, append(s.retries, asked); err == nil {
			asked.next = s.history.run(created.RunID)
			asked.next.job, s.passed = job, append(s.passed, created.PassedRunIDs...)
		}
	})
	s.expect(failed.thread, err, event.ErrNotRetryable, event.ErrInterruptNotPending) // the retry of a decision resumes again
	return asked
}

func verdict(err error) string {
	if err == nil {
		return "accepted"
	}
	return err.Error()
}

// cancelAny cancels an open run at a random time. Most users cancel their own runs, and some a child.
func (s *simulation) cancelAny(d dice) {
	if !s.rest(d.upTo(stormTime)) {
		return
	}
	var open []*run
	children := d.chance(0.25)
	s.locked(func() {
		open = where(s.created, func(r *run) bool {
			return r.end() == nil && r.job != nil && r.isChild() == children && !s.isDeferred(r.job)
		})
	})
	if len(open) > 0 {
		r := pick(d, open...)
		s.cancelRun(r.id, r.thread, pick(d, 0, time.Second, 5*time.Second))
	}
}

func (s *simulation) cancelRun(id event.RunID, thread event.ThreadID, within time.Duration) {
	s.note(thread, fmt.Sprintf("the user cancels %s within %v", id, within), nil)
	_, err := s.client.Cancel(s.ctx, id, "", within)
	s.expect(thread, err, event.ErrRunEnded)
}
