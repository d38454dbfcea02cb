//go:build e2e

package sim

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// period is a time in which a setting of the operator was in force.
type period struct {
	// subject says what was paused: an [event.AgentName], an [event.ScheduleID] or [allAgents]. It can also be [slotsOf] an
	// agent, or a [deploy].
	subject any
	slots   int
	set     func(on bool) error

	// It was certainly in force for the changes with these offsets whose log time is later than after.
	from, to event.Offset
	after    event.Time
	// These are the times of the two requests and their responses.
	beginning, began, ending, ended time.Duration
}

type (
	allAgents struct{}
	slotsOf   event.AgentName
	deploy    struct{}
)

const (
	noOffset = event.Offset(math.MaxInt64)
	never    = time.Duration(math.MaxInt64 / 2)
)

func (p *period) String() string {
	switch subject := p.subject.(type) {
	case allAgents:
		return "the pause of all agents"
	case slotsOf:
		return fmt.Sprintf("the concurrency %d of %q", p.slots, subject)
	case deploy:
		return "a deploy"
	}
	return fmt.Sprintf("the pause of %q", p.subject)
}

func (p *period) covers(c change) bool {
	return p.from <= c.Offset && c.Offset < p.to && c.Time > p.after
}

// touches reports whether the setting can have been in force between two times.
func (p *period) touches(from, to time.Duration) bool { return p.beginning <= to && from <= p.ended }

func (h *history) periodsOf(subjects ...any) []*period {
	return where(h.periods, func(p *period) bool { return slices.Contains(subjects, p.subject) })
}

// announce adds a period to the history, before anything can be in force.
func (s *simulation) announce(p *period) {
	s.note("", fmt.Sprint("the operator begins ", p), func(now moment) {
		p.from, p.to, p.beginning, p.began, p.ending, p.ended = noOffset, noOffset, now.at, never, never, never
		s.periods = append(s.periods, p)
	})
}

func (s *simulation) begin(p *period) *period {
	s.announce(p)
	s.expect("", p.set(true))
	tail, err := s.client.ChangesTail(s.ctx)
	if s.expect("", err); err == nil {
		s.locked(func() { p.from, p.began = tail, time.Since(s.began) })
	}
	return p
}

func (s *simulation) end(p *period) {
	tail, err := s.client.ChangesTail(s.ctx)
	s.expect("", err)
	s.note("", fmt.Sprint("the operator ends ", p), func(now moment) { p.to, p.ending = tail, now.at })
	s.expect("", p.set(false))
	s.locked(func() { p.ended = time.Since(s.began) })
}

func (s *simulation) setAgent(agent event.AgentName, patch event.AgentPatch) error {
	_, err := s.client.SetAgent(s.ctx, agent, patch)
	return err
}

func (s *simulation) pauseOf(agent event.AgentName) *period {
	return &period{subject: agent, set: func(on bool) error { return s.setAgent(agent, event.AgentPatch{Paused: &on}) }}
}

func (s *simulation) pauseOfAll() *period {
	return &period{subject: allAgents{}, set: func(on bool) error { return s.client.PauseAgents(s.ctx, on) }}
}

// startOperator starts all that changes settings during the storm.
func (s *simulation) startOperator() {
	for _, agent := range s.agents {
		if s.keptBy == bySetting {
			s.expect("", s.setAgent(agent, event.AgentPatch{KeepWaiting: new(true)}))
		}
		s.act(func() { s.limitAgent(roll(s.seed, "concurrency", agent), agent) })
	}
	for _, sc := range s.schedules {
		s.act(func() { s.keepSchedule(roll(s.seed, sc.id), sc) })
	}
	if s.drills {
		s.act(s.backUpForDrill)
	}
	s.act(func() { s.pauseAndDeploy(roll(s.seed, "operator")) })
}

// limitAgent usually gives an agent a concurrency, and sometimes another one later. The last one stays.
func (s *simulation) limitAgent(d dice, agent event.AgentName) {
	for more := d.chance(0.75); more; {
		slots := pick(d, 1, 1, 2, 3)
		p := s.begin(&period{subject: slotsOf(agent), slots: slots, set: func(on bool) error {
			if !on {
				return s.setAgent(agent, event.AgentPatch{Concurrency: new(0)})
			}
			return s.setAgent(agent, event.AgentPatch{Concurrency: &slots})
		}})
		if more = time.Since(s.began) < stormTime && d.chance(0.3) && s.rest(d.upTo(stormTime/2)); more {
			s.end(p)
			more = s.rest(d.upTo(time.Second))
		}
	}
}

func (s *simulation) pauseAndDeploy(d dice) {
	for s.rest(d.upTo(stormTime*2/3)) && time.Since(s.began) < stormTime {
		select {
		case s.pausing <- struct{}{}:
		case <-s.ctx.Done():
			return
		}
		if d.chance(0.4) {
			s.deploy(d)
		} else {
			one, all := s.pauseOf(pick(d, s.agents...)), s.pauseOfAll()
			s.during(pick(d, []*period{one}, []*period{one}, []*period{all}, []*period{one, all}, []*period{all, one}), func() {
				s.rest(d.upTo(3 * time.Second))
			})
		}
		<-s.pausing
	}
}

// during begins the periods, and ends them in the same order.
func (s *simulation) during(periods []*period, meanwhile func()) {
	for _, p := range periods {
		s.begin(p)
	}
	meanwhile()
	for _, p := range periods {
		s.end(p)
		s.rest(300 * time.Millisecond) // the others must stay in force
	}
}

// deploy stops all hosts, usually for longer than the window.
func (s *simulation) deploy(d dice) {
	var pauses []*period
	if s.keptBy == byPause {
		for _, agent := range s.agents {
			pauses = append(pauses, s.pauseOf(agent))
		}
		pauses = pick(d, pauses, []*period{s.pauseOfAll()})
	}
	lasts := pick(d, time.Second, s.window()+4*time.Second, s.window()+4*time.Second)
	if s.nodes == 1 && d.chance(0.3) { // a run that was released has a longer window
		lasts = millis(command.DefaultReleaseWindowMs) + 5*time.Second
	}
	next := newVersion()
	s.during(pauses, func() {
		p := s.begin(&period{subject: deploy{}, set: func(on bool) error {
			if on {
				close(s.version.Swap(next).ends)
			} else {
				close(next.begins)
			}
			return nil
		}})
		s.rest(lasts)
		s.end(p)
	})
}
