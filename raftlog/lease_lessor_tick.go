package raftlog

import (
	"context"
	"time"
)

// A host must not lose its lease because the cluster has stalled. So leases get older only at the ticks of the [lessor], and only by
// time in which this leader was able to receive renewals.
//
// For example, with a tick of 50 ms, each tick probes a majority of the nodes, and then takes 50 ms from each lease. If the leader's
// disk hangs for 3 s, the probes fail or are late, and these 3 s do not count.
//
// The "core" is the lease.Lessor, which keeps the time of each lease and says which verdicts are due.

// The limits of the lessor's tick. Between them, it is a twentieth of the shortest lease.
const (
	minTick = 5 * time.Millisecond
	maxTick = 50 * time.Millisecond
)

// lessorTick returns how often leases are checked if none is shorter than minLease.
func lessorTick(minLease time.Duration) time.Duration { return min(max(minLease/20, minTick), maxTick) }

// maxProbeGap is the longest time between two probes that counts against leases. A longer gap is a stall.
func (l *lessor) maxProbeGap() time.Duration { return 10 * l.tick }

// onTick probes, counts the time until now, and proposes the verdicts that are due.
func (l *lessor) onTick(lt *leaderTerm) {
	err := l.probe()
	l.mu.Lock()
	now := time.Now()
	elapsed := now.Sub(l.countedUntil)
	confirmedInTime := err == nil && elapsed <= l.maxProbeGap()
	contact := confirmedInTime && l.leadership.leaderTerm.Load() == lt
	// Even with contact, the time does not count if an entry of the log has waited too long to be applied.
	counts := l.stalls.observe(now, contact, l.maxProbeGap(), l.state.Applied(), l.raft.LastIndex())
	// Everything that was applied until here was applied before now. The core learns of it before the time advances,
	// so that no lease begins too early.
	l.updateCore()
	l.core.Advance(elapsed, counts)
	l.countedUntil = now
	l.mu.Unlock()
	if !counts {
		l.metrics.leaseStall.Add(elapsed.Seconds())
	}
	// Verdicts need two ticks in a row that count. After a stall, renewals may still wait in the network.
	if l.stalls.stable() {
		l.propose(lt, l.core.Due)
	}
}

// probe asks a majority whether this node is still the leader. It fails if this node lost its network. It uses the thorough
// check, which also waits for Raft's main loop, and so returns late if the disk hangs. It also fails while this node rejects
// writes because a node of its bootstrap list belongs to another cluster ([splitBrain]).
func (l *lessor) probe() error {
	if err := l.splitBrain.err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.maxProbeGap())
	defer cancel()
	_, err := l.quorumCheck.thorough.await(ctx)
	return err
}

// updateCore tells the core what was applied. It makes no lease older. The caller has l.mu.
func (l *lessor) updateCore() {
	if l.core.Idle() { // there were no ticks, and nothing to count
		l.countedUntil = time.Now()
	}
	// A lease that begins now, 20 ms after a tick, must not lose these 20 ms at the next tick.
	l.core.Passed(min(time.Since(l.countedUntil), l.maxProbeGap()))
	l.core.Changed(l.changes.drain())
	// l.changes needs the agents' settings to see whether the end of a run frees a slot, and so must wake the lessor.
	l.changes.agents.Store(l.core.Agents())
}
