package raftlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/lease"
)

// This file reports the backlog of each agent: its ready runs and its live hosts. Only the leader knows it. The leader exports
// it as metrics, and other nodes can request it.

// maxAgentLabels is how many agent names the metrics show. The names with the fewest ready runs share otherAgents.
const (
	maxAgentLabels = 100
	otherAgents    = "(other)"
)

var (
	readyRuns = prometheus.NewDesc("runlog_ready_runs",
		"Runs that a claim could get now, by agent name. Only the leader reports them.", []string{"agent"}, nil)
	readyAge = prometheus.NewDesc("runlog_ready_oldest_seconds",
		"How long the oldest ready run has waited, by agent name. Only the leader reports it.", []string{"agent"}, nil)
	unservedRuns = prometheus.NewDesc("runlog_unserved_runs",
		"Ready runs that no live host claims, by agent name. Only the leader reports them.", []string{"agent"}, nil)
)

// AgentService says how well hosts serve an agent: how many live hosts claim its runs, and how long its oldest ready run has
// waited. Only the leader knows this. See also [event.AgentStatus].
type AgentService struct {
	Hosts         int
	OldestReadyMs int64
}

// ServiceReply is the response to the internal RPC AgentService. It has the agents with ready runs or a live host.
type ServiceReply struct {
	Agents map[event.AgentName]AgentService
}

// Service asks the leader about the agents with ready runs or a live host. The error is ErrUnavailable if no leader has responded
// within Config.HoldFor.
func (cs Claims) Service(ctx context.Context) (map[event.AgentName]AgentService, error) {
	l := cs.lessorClient
	ctx, cancel := context.WithTimeout(ctx, l.leaderWait)
	defer cancel()
	for {
		changed := l.leadership.changed.C()
		var reply ServiceReply
		var err error
		if leader, ok := l.leadership.remoteLeader(); ok {
			err = l.requests.Ask(ctx, leader, "AgentService", &Empty{}, &reply)
		} else {
			// This node is the leader, or it knows none. In the second case, the call fails, and the loop tries again.
			reply.Agents, err = l.lessor.service()
		}
		if err == nil {
			return reply.Agents, nil
		}
		if over := l.leadership.pause(ctx, changed); over != nil {
			return nil, fmt.Errorf("%w: hosts of agents: %w: %w", ErrUnavailable, err, over)
		}
	}
}

// AgentService responds to a follower's [Claims.Service].
func (s *service) AgentService(_ *Empty, reply *ServiceReply) (err error) {
	if err = s.n.started(); err == nil {
		reply.Agents, err = s.n.lessor.service()
	}
	return err
}

// service returns the hosts and the age of the backlog of each agent. It fails unless this node is the leader.
func (l *lessor) service() (map[event.AgentName]AgentService, error) {
	all, now, leads := l.backlogs()
	if !leads {
		return nil, errNotReady
	}
	agents := make(map[event.AgentName]AgentService, len(all))
	for agent, b := range all {
		agents[agent] = AgentService{Hosts: b.Hosts, OldestReadyMs: b.AgeMs(now)}
	}
	return agents, nil
}

// backlogs returns the backlog of each agent, and the log's time.
func (l *lessor) backlogs() (all map[event.AgentName]lease.Backlog, now event.Time, leads bool) {
	lt := l.leadership.leaderTerm.Load()
	if lt == nil || !l.withClaims(lt, func(cs *lease.Claims) { all = cs.Backlogs() }) {
		return nil, 0, false
	}
	return all, lt.now(), true
}

// backlogMetrics reports the ready runs while this node is the leader.
type backlogMetrics struct{ lessor *lessor }

// Describe implements prometheus.Collector.
func (backlogMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- readyRuns
	to <- readyAge
	to <- unservedRuns
}

// Collect implements prometheus.Collector.
func (m backlogMetrics) Collect(to chan<- prometheus.Metric) {
	all, now, leads := m.lessor.backlogs()
	if !leads {
		return
	}
	for agent, b := range limitAgentLabels(all) {
		to <- prometheus.MustNewConstMetric(readyRuns, prometheus.GaugeValue, float64(b.Runs), string(agent))
		to <- prometheus.MustNewConstMetric(readyAge, prometheus.GaugeValue, float64(b.AgeMs(now))/1000, string(agent))
		to <- prometheus.MustNewConstMetric(unservedRuns, prometheus.GaugeValue, float64(b.Unserved), string(agent))
	}
}

// limitAgentLabels keeps the maxAgentLabels names with the most ready runs, and adds up the others under otherAgents. The
// empty name is always there in addition, so that a Prometheus query finds a series even without any backlog. The function
// removes that name from its argument.
func limitAgentLabels(all map[event.AgentName]lease.Backlog) map[event.AgentName]lease.Backlog {
	few := map[event.AgentName]lease.Backlog{"": all[""]}
	delete(all, "")
	names := slices.SortedFunc(maps.Keys(all), func(a, b event.AgentName) int {
		return cmp.Or(cmp.Compare(all[b].Runs, all[a].Runs), cmp.Compare(a, b))
	})
	for i, name := range names {
		label := name
		if i >= maxAgentLabels {
			label = otherAgents
		}
		few[label] = few[label].With(all[name])
	}
	return few
}
