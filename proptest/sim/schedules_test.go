//go:build e2e

package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// schedule gives each of its runs a job of its own, so that a label still names one step.
type schedule struct {
	id        event.ScheduleID
	plan      event.SchedulePlan
	every     time.Duration
	jobs      []*program.Job
	generated *program.Job // the others are plain

	// The lock of the history protects the following.
	threads []event.ThreadID // that have got the first jobs
	first   time.Time        // from the first response. It is zero without one
}

func (s *simulation) planSchedule(d dice, g *program.Generator, id event.ScheduleID) {
	const mostRuns = 60 // more than the seconds of a storm and a drill
	sc := &schedule{id: id, every: millis(pick[int64](d, 1000, 1500, 3000)), generated: g.Job()}
	t := terms{pick(d, s.agents...), anyPriority(d), true}
	sc.plan = event.SchedulePlan{Cron: fmt.Sprint("@every ", sc.every), Agent: t.agent, Priority: t.priority, TimeoutMs: sc.generated.TimeoutMs}
	sc.plan.RetainMs = s.retainMs(roll(s.seed, "retention", id), 0.5)
	sc.plan.Input, _ = json.Marshal(input{}) // it is plain data
	if limit := sc.generated.Limit; limit != nil {
		sc.plan.Limit = event.Limit(*limit)
	}
	for n := range mostRuns {
		sc.jobs = append(sc.jobs, plainJob(d, fmt.Sprint(id, "-", n+1)))
	}
	sc.jobs[d.IntN(4)] = sc.generated
	for _, job := range sc.jobs {
		job.Limit, job.TimeoutMs = sc.generated.Limit, sc.generated.TimeoutMs
		s.learn(job)
		s.setTerms(d, job, t)
	}
	s.schedules = append(s.schedules, sc)
}

// scheduleOf returns the schedule from whose run a thread descends, or nil.
func (s *script) scheduleOf(thread event.ThreadID) *schedule {
	for _, sc := range s.schedules {
		if chatOf(thread) == event.ThreadID(sc.id) {
			return sc
		}
	}
	return nil
}

// jobFor returns the job of a thread. The caller holds the lock.
func (sc *schedule) jobFor(thread event.ThreadID) *program.Job {
	if !slices.Contains(sc.threads, thread) {
		sc.threads = append(sc.threads, thread)
	}
	return sc.jobs[slices.Index(sc.threads, thread)]
}

// timeOf returns the time in the thread of a run, which is known also after a purge. It is zero if the thread has none.
func (sc *schedule) timeOf(r *run) time.Time {
	at, _ := time.Parse("20060102T150405.999Z", strings.TrimPrefix(string(r.thread), string(sc.id)+"/"))
	return at
}

// noteScheduled gives a new run a user, if a schedule has created it. The caller holds the lock.
func (s *simulation) noteScheduled(r *run) {
	sc := s.scheduleOf(r.thread)
	if sc == nil || r.isChild() || string(r.id) != string(r.thread) {
		return
	}
	job := sc.jobFor(r.thread)
	if r.job = job; s.original == nil {
		s.act(func() { s.follow(r, job) })
	}
}

// keepSchedule is a program that sets its schedule at each start. The operator pauses it, and removes it after the storm.
func (s *simulation) keepSchedule(d dice, sc *schedule) {
	put := func(paused *bool) error {
		got, err := s.client.PutSchedule(s.ctx, sc.id, sc.plan, paused)
		s.note(event.ThreadID(sc.id), fmt.Sprintf("%s is set: %v, next %v", sc.id, verdict(err), got.Next), func(moment) {
			if err == nil && sc.first.IsZero() {
				sc.first = time.UnixMilli(int64(got.Next[0]))
			}
		})
		return err
	}
	start := func() {
		if s.rest(d.upTo(3 * time.Second)) {
			s.expect(event.ThreadID(sc.id), put(nil))
		}
	}
	for start(); s.ctx.Err() == nil && time.Since(s.began) < stormTime; start() {
		if d.chance(0.25) {
			s.during([]*period{{subject: sc.id, set: func(on bool) error { return put(&on) }}}, start)
		}
	}
	s.removeSchedule(sc)
}

// removeSchedule counts as a pause without an end.
func (s *simulation) removeSchedule(sc *schedule) {
	s.begin(&period{subject: sc.id, set: func(bool) error { return s.client.DeleteSchedule(s.ctx, sc.id) }})
}
