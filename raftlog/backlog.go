package raftlog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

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
)

// backlogMetrics reports the ready runs while this node is the leader.
type backlogMetrics struct{ lessor *lessor }

// Describe implements prometheus.Collector.
func (backlogMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- readyRuns
	to <- readyAge
}

// Collect implements prometheus.Collector.
func (m backlogMetrics) Collect(to chan<- prometheus.Metric) {
	var all map[event.AgentName]lease.Backlog
	ten := m.lessor.leadership.tenure.Load()
	if ten == nil || !m.lessor.withClaims(ten, func(cs *lease.Claims) { all = cs.Backlogs() }) {
		return
	}
	for agent, b := range fewNames(all) {
		age := 0.0
		if b.Runs > 0 {
			age = float64(max(0, ten.now()-b.Since)) / 1000
		}
		to <- prometheus.MustNewConstMetric(readyRuns, prometheus.GaugeValue, float64(b.Runs), string(agent))
		to <- prometheus.MustNewConstMetric(readyAge, prometheus.GaugeValue, age, string(agent))
	}
}

// fewNames bounds the number of names. The empty name is always there, so that a query finds something.
func fewNames(all map[event.AgentName]lease.Backlog) map[event.AgentName]lease.Backlog {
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
