package server

import (
	"context"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server/archive"
)

// The gateway declares the interfaces that it needs. The adapters in this file implement them with the node's
// replicated log and its state machine. The Watch methods only convert the state machine's type to the gateway's interface.

// apiConfig returns the configuration of a gateway that serves the node and its state, with every route. The
// caller sets the other fields. State must be the one with which the node was opened.
func apiConfig(node *raftlog.Node, state *fsm.Machine, archive *archive.Archive, security Security) gateway.Config {
	read := reader{state, node}
	return gateway.Config{
		Log:           node,
		Appender:      node,
		Reader:        read,
		Cluster:       cluster{node, state, archive, security.required()},
		Addresses:     node.HTTPAddresses,
		Archive:       archive,
		Leases:        leases{node, state},
		Claims:        claims{node.Claims(), state},
		Waits:         read,
		Threads:       read,
		Streams:       read,
		Finder:        state,
		Schedules:     state,
		RunStreams:    state,
		Subscriptions: subscriptions{state, node},
		Keys:          read,
		MaxTails:      min(maxTails, openfiles.Own().Readers),
	}
}

// maxTails is how many readers may wait for events at the same time, if the node may open enough files.
const maxTails = 10_000

// reader reads from the state. For two facts that only the leader knows, it asks the node: which leases end soon, and when the
// access keys have last changed.
type reader struct {
	*fsm.Machine
	node *raftlog.Node
}

// Runs lists this node's runs. The leader says which leases end within the time in q.
func (r reader) Runs(ctx context.Context, q event.RunQuery) ([]event.Run, string, error) {
	if q.ExpiresWithinMs == nil {
		return r.Machine.Runs(ctx, q)
	}
	// Only the leader knows when leases expire. The limit of a year keeps the duration from overflowing.
	const longest = int64(365 * 24 * time.Hour / time.Millisecond)
	soon, err := r.node.Expiring(ctx, time.Duration(min(*q.ExpiresWithinMs, longest))*time.Millisecond)
	if err != nil {
		return nil, "", err
	}
	return r.RunsAmong(ctx, q, soon)
}

// Watch subscribes to a run.
func (r reader) Watch(id event.RunID) gateway.Watch { return r.Machine.Watch(id) }

// WatchThread subscribes to a thread.
func (r reader) WatchThread(id event.ThreadID) gateway.Watch { return r.Machine.WatchThread(id) }

// WatchChanges subscribes to the stream of changes.
func (r reader) WatchChanges() gateway.Watch { return r.Machine.WatchChanges() }

// WatchStream subscribes to a stream.
func (r reader) WatchStream(name event.StreamName) gateway.Watch {
	return r.Machine.WatchStream(name)
}

// WatchWaits subscribes to the inboxes and calls of a thread.
func (r reader) WatchWaits(id event.ThreadID) gateway.Watch { return r.Machine.WatchWaits(id) }

// KeyIndex returns the index of the last log entry that changed an access key.
func (r reader) KeyIndex(ctx context.Context) (uint64, error) { return r.node.KeyIndex(ctx) }

// leases uses the node for the times of leases, which the leader decides, and the state for their holders.
type leases struct {
	*raftlog.Node
	state *fsm.Machine
}

// HolderRuns returns the open runs that holder has leased.
func (l leases) HolderRuns(holder event.HolderID) ([]command.LeaseView, error) {
	return l.state.HolderRuns(holder)
}

// Lock returns who holds a lock.
func (l leases) Lock(name event.LockName) (command.LeaseView, bool) { return l.state.Lock(name) }

// WatchLock subscribes to a lock.
func (l leases) WatchLock(name event.LockName) gateway.Watch { return l.state.WatchLock(name) }

// claims asks the leader for ready runs, and the state for cancels.
type claims struct {
	raftlog.Claims
	*fsm.Machine
}

// WatchCancels subscribes to the cancels of a holder's runs.
func (c claims) WatchCancels(holder event.HolderID) gateway.Watch {
	return c.Machine.WatchCancels(holder)
}

// testClock moves the node's test clock, and reads from the state what its runs do.
type testClock struct {
	*raftlog.Skipper
	*fsm.Machine
}

// subscriptions reads subscriptions from the state. The node says whether it must deliver their webhooks.
type subscriptions struct {
	*fsm.Machine
	node *raftlog.Node
}

// WatchSubscriptions subscribes to changes of any subscription.
func (s subscriptions) WatchSubscriptions() gateway.Watch { return s.Machine.WatchSubscriptions() }

// WokenWebhooks returns the webhooks to deliver. A subscription gets none after its key has expired.
func (s subscriptions) WokenWebhooks() []command.Subscription {
	return s.withoutExpiredKeys(s.Machine.WokenWebhooks())
}

// ReadyWebhooks returns the subscriptions to ready runs whose keys have not expired.
func (s subscriptions) ReadyWebhooks() []command.Subscription {
	return s.withoutExpiredKeys(s.Machine.ReadyWebhooks())
}

func (s subscriptions) withoutExpiredKeys(all []command.Subscription) []command.Subscription {
	now := time.Now()
	return slices.DeleteFunc(all, func(w command.Subscription) bool { return access.Expired(s.AccessReader, w.Owner, now) })
}

// Unserved reports whether a run that matches the filter is ready, while no host that could claim it is alive.
func (s subscriptions) Unserved(runs command.ReadyRuns) bool { return s.node.Claims().Unserved(runs) }

// Unclaimed reports in ok whether a run that matches the filter is ready. A host with room would have claimed it at once,
// so all its hosts are full or gone. newestHost is a number that grows when a further host begins to take such runs.
func (s subscriptions) Unclaimed(runs command.ReadyRuns) (newestHost uint64, ok bool) {
	return s.node.Claims().Unclaimed(runs)
}

// Leads reports whether this node is the leader, and has applied the entries before its term. A new leader must not deliver webhooks
// earlier, because one of these entries can pause the agents.
func (s subscriptions) Leads() bool {
	status := s.node.Status()
	return status.Role == raftlog.RoleLeader && s.LeaderTerm() == status.Term
}
