package rules

import (
	"fmt"
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// The cluster ends a run if no host does, for example a lost or a cancelled one. It first writes closing events for what the run has
// left open, such as the TEXT_MESSAGE_END of an unfinished message.

// anyClosingSize is the maxBytes of [endByCluster] that sets no limit.
const anyClosingSize = math.MaxUint64

// endByCluster writes the closing events and the terminal event. The size of one entry is limited, so a verdict allows maxBytes
// for them. If they need more, because the run has begun further messages or calls since then, the verdict is refused.
func endByCluster(tx *transaction, r *stored.Run, status event.Status, maxBytes uint64) (command.Result, error) {
	if r.ClosingBytes(status, tx.level) > maxBytes {
		return refuse(event.ErrStaleVerdict), nil
	}
	r = writableRun(tx, r)
	first := r.Tail
	// The walk checks each event against the grammar, and tracks what is still open.
	walk := grammar.NewWalk(r.Progress(), grammar.Rules{})
	closers, status := r.Closers(status, tx.level)
	for _, e := range closers {
		if reason := walk.Take(&e.Header); reason != "" {
			return command.Result{}, errClosers(r, reason)
		}
		addEvent(tx, r, e.Raw)
	}
	// The terminal event alone does not give the status: a lost and a failed run both end with RUN_ERROR.
	walk.End = status
	r.UpdatedAt = tx.now
	if r.Lease == event.LeaseStateHeld {
		r.Lease = event.LeaseStateLapsed
	}
	if err := advanceRun(tx, r, walk, closers); err != nil {
		return command.Result{}, err
	}
	runChanged(tx, r)
	tx.touchRun(r)
	// The lessor, the leader's loop for leases, learns of every run that the cluster ends. Add the reason to that notice. A node
	// without a lessor has no notices.
	tx.notifyLessor(r, withoutRenewal)
	if n := len(tx.leaseViews); n > 0 {
		v := &tx.leaseViews[n-1]
		v.EndedBy, v.Offer.Dispatch = status, r.Dispatch // the dispatch says whether it has timed out
	}
	return command.Result{Appended: command.Appended{FirstOffset: first, Tail: r.Tail}, Run: r.View()}, nil
}

// errClosers returns the error for closing events that a run does not accept. This is a fault in runlog.
func errClosers(r *stored.Run, reason string) error {
	return fmt.Errorf("run %s cannot be closed: %s", r.SID, reason)
}
