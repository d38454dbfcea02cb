package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/repair"
)

// metrics are the metrics of this package. No label contains an id that a client has chosen, such as that of a run.
type metrics struct {
	outcomes    map[string]prometheus.Counter
	groupSize   prometheus.Histogram
	commit      prometheus.Histogram
	pending     prometheus.Gauge
	forwarded   prometheus.Counter
	held        prometheus.Counter
	storeLogs   prometheus.Histogram
	leaderships prometheus.Counter
	ended       map[string]prometheus.Counter // by reason
	unreadable  prometheus.Counter
	purged      prometheus.Counter
	leaseStall  prometheus.Counter
	scrubbed    prometheus.Gauge
	unerased    prometheus.Gauge

	all []prometheus.Collector
	reg prometheus.Registerer
}

const metricsPrefix = "runlog_raftlog_"

func newMetrics() *metrics {
	m := &metrics{outcomes: map[string]prometheus.Counter{}, ended: map[string]prometheus.Counter{}}
	proposals := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: metricsPrefix + "proposals_total", Help: "Proposals made on this node, by outcome.",
	}, []string{"outcome"})
	for _, o := range []string{"done", "refused", "unknown", "overloaded", "no_space", "unavailable"} {
		m.outcomes[o] = proposals.WithLabelValues(o)
	}
	latencyBuckets := prometheus.ExponentialBuckets(0.0001, 2, 16)
	m.groupSize = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: metricsPrefix + "group_commands", Help: "Commands that were sent together.",
		Buckets: prometheus.ExponentialBuckets(1, 2, 13),
	})
	m.commit = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: metricsPrefix + "commit_seconds", Help: "Time from giving a group to Raft to its results.", Buckets: latencyBuckets,
	})
	m.storeLogs = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: metricsPrefix + "store_logs_seconds", Help: "Time of one durable write of the log.", Buckets: latencyBuckets,
	})
	m.pending = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: metricsPrefix + "pending_proposals", Help: "Proposals of this node that have no result yet.",
	})
	m.forwarded = prometheus.NewCounter(prometheus.CounterOpts{
		Name: metricsPrefix + "forwarded_commands_total", Help: "Commands sent to the leader.",
	})
	m.held = prometheus.NewCounter(prometheus.CounterOpts{
		Name: metricsPrefix + "held_proposals_total", Help: "Proposals that waited for a leader.",
	})
	m.leaderships = prometheus.NewCounter(prometheus.CounterOpts{
		Name: metricsPrefix + "leaderships_total", Help: "Times this node became leader.",
	})
	ended := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "runlog_runs_ended_total", Help: "Runs that the cluster ended, by reason. The node that proposed the end counts it.",
	}, []string{"reason"})
	for _, r := range []string{endedLost, endedCancelled, endedPoison, endedDiverged, endedTimeout} {
		m.ended[r] = ended.WithLabelValues(r)
	}
	m.unreadable = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "runlog_runs_unreadable_total", Help: "How often a run could not be ended or purged because it could not be read.",
	})
	m.purged = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "runlog_runs_purged_total", Help: "Ended runs that retention purged. The node that proposed the purge counts it.",
	})
	m.leaseStall = prometheus.NewCounter(prometheus.CounterOpts{
		Name: metricsPrefix + "lease_gap_seconds_total", Help: "Time that does not count for leases, because renewals could be delayed.",
	})
	m.unerased = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "runlog_erasure_pending_timestamp_seconds", Help: "Since when this node's files can have deleted content. 0: they have none.",
	})
	m.scrubbed = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "runlog_scrubbed_timestamp_seconds", Help: "When this node last checked its whole disk without an error. 0: not since its start.",
	})
	m.all = []prometheus.Collector{
		proposals, m.groupSize, m.commit, m.storeLogs, m.pending, m.forwarded, m.held, m.leaderships, ended, m.unreadable, m.purged, m.leaseStall, m.scrubbed,
		m.unerased,
	}
	return m
}

func (m *metrics) outcome(name string) { m.outcomes[name].Inc() }

// register adds the metrics, and gauges that read the node, to reg. It does nothing if reg is nil.
func (m *metrics) register(reg prometheus.Registerer, n *Node) error {
	if reg == nil {
		return nil
	}
	gauge := func(name, help string, f func() float64) {
		m.all = append(m.all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: metricsPrefix + name, Help: help}, f))
	}
	// These two collectors report the ready runs, and the members that do not respond to this node.
	m.all = append(m.all, backlogMetrics{n.lessor}, n.memberProbe)
	gauge("term", "Raft's term.", func() float64 { return float64(n.raft.CurrentTerm()) })
	gauge("commit_index", "Last log entry that is committed, as far as this node knows.", func() float64 { return float64(n.raft.CommitIndex()) })
	gauge("applied_index", "Last log entry that the state includes.", func() float64 { return float64(n.state.Applied()) })
	for _, p := range []damage.Part{damage.State, damage.Log} {
		// Repairs happen only before the node opens, so the count is read once.
		count := float64(repair.ReadHistory(n.cfg.Dir).Repairs[p])
		m.all = append(m.all, prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "runlog_repairs_total", Help: "How often this node replaced damaged data with another node's.",
			ConstLabels: prometheus.Labels{"part": string(p)},
		}, func() float64 { return count }))
	}
	gauge("level", "The level that the cluster uses.", func() float64 { return float64(n.state.Roster().Level) })
	gauge("compared_index", "Last log entry at which this node's state was equal to a majority's.", func() float64 { return float64(n.hashCheck.confirmedAt.Load()) })
	gauge("differing_members", "Members whose state differs from this node's at the same log entry.", func() float64 {
		if a := n.hashCheck.latest.Load(); a != nil {
			return float64(len(a.differ))
		}
		return 0
	})
	gauge("voters", "Members with a vote.", func() float64 { return countMembers(n.raft, raft.Voter) })
	gauge("nonvoters", "Members without a vote.", func() float64 { return countMembers(n.raft, raft.Nonvoter) })
	gauge("no_space", "1 while this node is the leader and rejects appends, because no majority of the nodes has free disk space.", func() float64 {
		if n.space.short.Load() {
			return 1
		}
		return 0
	})
	gauge("rival_cluster", "1 while this single node takes no writes, because a node of its --bootstrap belongs to another cluster.", func() float64 {
		if n.splitBrain.err() != nil {
			return 1
		}
		return 0
	})
	gauge("leader", "1 while this node is the leader and has applied its LeaderStart.", func() float64 {
		if n.leadership.leaderTerm.Load() != nil {
			return 1
		}
		return 0
	})
	for i, c := range m.all {
		if err := reg.Register(c); err != nil {
			for _, done := range m.all[:i] {
				reg.Unregister(done)
			}
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	m.reg = reg
	return nil
}

// countMembers counts the members of one kind.
func countMembers(r *raft.Raft, kind raft.ServerSuffrage) float64 {
	count := 0
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == kind {
			count++
		}
	}
	return float64(count)
}

func (m *metrics) unregister() {
	if m.reg == nil {
		return
	}
	for _, c := range m.all {
		m.reg.Unregister(c)
	}
}
