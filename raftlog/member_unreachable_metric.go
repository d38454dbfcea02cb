package raftlog

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// memberProbeEvery is how often a node checks which members respond.
const memberProbeEvery = 5 * time.Second

// memberProbe exports which members do not respond to this node. Prometheus cannot see that itself: it drops the target of a
// pod that is missing.
type memberProbe struct {
	raft         *raft.Raft
	statusPoller *statusPoller

	mu     sync.Mutex
	absent map[raft.ServerID]bool // true for the members that did not respond to the last check
}

var memberUnreachable = prometheus.NewDesc(metricsPrefix+"member_unreachable", "1 while that member does not respond to this node.", []string{"member"}, nil)

// run asks the members until ctx ends. So a scrape waits for no other node.
func (r *memberProbe) run(ctx context.Context) {
	every(ctx, memberProbeEvery, func() {
		members, absent := r.members(), map[raft.ServerID]bool{}
		for i, reply := range r.statusPoller.ask(ctx, members) {
			absent[members[i].ID] = reply.status == nil
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.absent = absent
	})
}

func (r *memberProbe) members() []raft.Server {
	return r.raft.GetConfiguration().Configuration().Servers
}

// Describe implements prometheus.Collector.
func (r *memberProbe) Describe(out chan<- *prometheus.Desc) { out <- memberUnreachable }

// Collect implements prometheus.Collector.
func (r *memberProbe) Collect(out chan<- prometheus.Metric) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, member := range r.members() {
		value := 0.0
		if r.absent[member.ID] {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(memberUnreachable, prometheus.GaugeValue, value, strings.ToValidUTF8(string(member.ID), "?"))
	}
}
