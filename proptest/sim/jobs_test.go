//go:build e2e

package sim

import (
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// keeper is what keeps the runs of a seed from being lost while a deploy has stopped all hosts.
type keeper string

const (
	byOption  keeper = "the option keepWaiting"
	bySetting keeper = "the setting keepWaiting"
	byPause   keeper = "a pause"
)

func newSettingOfJobs(seed uint64) setting {
	s, d := newSetting(seed), roll(seed, "jobs")
	s.queue, s.keptBy, s.drills = true, pick(d, byOption, bySetting, byPause), !s.retention && d.chance(0.4)
	s.agents = pick(d, []event.AgentName{""}, []event.AgentName{"", "writer"}, []event.AgentName{"reader", "writer"})
	s.hostFaults = s.crashLoop || d.chance(0.4) // the laws of order check only calm times
	s.nodeFaults = s.nodeFaults || d.chance(0.3)
	if seed%5 == 4 {
		s.nodes, s.nodeFaults = 3, true
	}
	return s
}

// window returns the takeover window of all runs.
func (s setting) window() time.Duration {
	switch s.keptBy {
	case byOption, bySetting:
		return time.Second
	case byPause: // longer than any time without a host, apart from a deploy
		return 8 * time.Second
	}
	return 2 * patience
}

// terms say how the queue treats the runs of a job. Only the first run of a user gets all of them in its request.
type terms struct {
	agent       event.AgentName
	priority    event.Priority
	keepWaiting bool
}

func (t terms) String() string {
	if t == (terms{}) {
		return ""
	}
	return fmt.Sprintf(" (agent %q, priority %q)", t.agent, t.priority)
}

func anyTenant(d dice) string { return pick(d, "acme:", "acme:", "globex:", "") }

func anyPriority(d dice) event.Priority {
	return pick(d, "", event.PriorityLow, event.PriorityNormal, event.PriorityHigh)
}

// planJobs gives the chats tenants and agents, and adds a backlog and schedules.
func (s *simulation) planJobs(g *program.Generator) {
	d := roll(s.seed, "backlog")
	burst := d.upTo(stormTime / 2)
	for n := range 4 + d.IntN(6) {
		label := fmt.Sprint("task", n+1)
		a := &ask{job: plainJob(d, label), thread: event.ThreadID(label), after: burst + d.upTo(time.Second), onBusy: "enqueue"}
		s.asks = append(s.asks, a)
		s.learn(a.job)
	}
	for _, chat := range groups(s.asks, func(a *ask) event.ThreadID { return a.thread }) {
		tenant, agent := anyTenant(d), pick(d, pick(d, s.agents...), s.agents[0])
		for _, a := range chat {
			a.thread = event.ThreadID(tenant) + a.thread
			s.setTerms(d, a.job, terms{agent, anyPriority(d), s.keptBy == byOption})
			if hook := s.jobs[a.job.Label+webhookMark]; hook != nil {
				s.terms[hook] = s.terms[a.job]
			}
		}
	}
	for n := range pick(d, 0, 1, 1, 2) {
		s.planSchedule(d, g, event.ScheduleID(fmt.Sprint(anyTenant(d), "digest", n+1)))
	}
}

// plainJob returns a job with one step.
func plainJob(d dice, label string) *program.Job {
	step := &program.Instruction{Op: program.OpStep, Label: label + ".step", Name: "x", Ms: d.Int64N(1200), Uncaught: true}
	return &program.Job{Label: label, Program: program.Program{step}}
}

// setTerms gives terms to a job and its descendants. A descendant can have another agent.
func (s *simulation) setTerms(d dice, job *program.Job, t terms) {
	s.terms[job] = t
	for _, p := range job.Sites() {
		if p.Child != nil {
			t.agent = pick(d, s.agents...)
			s.terms[p.Child] = t
		}
	}
}
