package raftlog

import (
	"log/slog"
	"sync/atomic"

	"github.com/runlog/runlog/event"
)

// endReport counts and logs the runs that the cluster has ended by itself, for example because their host was lost. Only the
// node that proposed an end, the leader of that term, does this. So each end is counted once in the cluster.
//
// It reads the applied entries, not the results of its proposals. A leader that loses its leadership gets no result, but it
// still applies the committed entry as a follower.
type endReport struct {
	term    atomic.Uint64 // of this node's latest leader term, set before it can propose an end. 0: this node was never the leader
	metrics *metrics
	logger  *slog.Logger
}

// applied reports the ends in an applied entry of a term. views has the new state of the runs that the entry has changed. It
// runs on Raft's goroutine, because no other goroutine sees every entry. So a blocked logger delays Raft here, as it does when
// Raft itself logs.
func (r *endReport) applied(term uint64, views []leaseView) {
	if term != r.term.Load() { // from another leader, or applied again after a restart
		return
	}
	for i := range views {
		v := &views[i]
		reason := ""
		// EndedBy is the run's new status if the cluster has ended the run in this entry, and otherwise empty.
		switch d := v.Offer.Dispatch; {
		case v.EndedBy == event.StatusLost:
			reason = endedLost
		case v.EndedBy == event.StatusCancelled && v.CancelRequested:
			// A cancel without a request is not reported. It drops a child that was created in advance (deferred) and not needed.
			reason = endedCancelled
		case v.EndedBy == event.StatusFailed && d.TimedOut():
			reason = endedTimeout
		case v.EndedBy == event.StatusFailed && d.OrZero().GivenBack.Failed:
			// Hosts kept giving the run back, because their code does not fit its recorded steps.
			reason = endedDiverged
		case v.EndedBy == event.StatusFailed:
			// The remaining cause of a failure: the run was taken over too often.
			reason = endedPoison
		default:
			continue
		}
		r.metrics.ended[reason].Inc()
		r.logger.Info("run ended by the cluster", "run", v.Run, "epoch", v.Epoch, "offset", v.Tail-1, "reason", reason)
	}
}

// The reasons for which the cluster ends a run.
const (
	endedLost      = event.CodeHostLost
	endedCancelled = "cancelled"
	endedPoison    = event.CodeTooManyTakeovers
	endedDiverged  = event.CodeStepsDiverged
	endedTimeout   = event.CodeRunTimeout
)
