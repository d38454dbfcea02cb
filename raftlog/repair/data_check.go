package repair

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/logstore"
)

// A repair replaces the state of a damaged node with a new one, and keeps the node's other data if it can.

// checkIntactData checks the data that the repair would keep: term and vote, and the log unless that is the damaged part. It
// records in r.intactData which log entries the new state must include. If the log turns out to be damaged, it marks the log as
// damaged, too.
func (r *repair) checkIntactData() error {
	dir := filepath.Join(r.cfg.Dir, "raft")
	votes, err := logstore.OpenVotes(dir)
	if err != nil {
		return err
	}
	if !votes.Known() {
		// The node has lost its term and vote, and no other node can replace them.
		return fmt.Errorf("%w: there is no file with them", damage.ErrVote)
	}
	// The new state must include at least the entries of this node's snapshots.
	if r.intactData.need, err = r.intactData.snapshots.Highest(); err != nil {
		return err
	}
	if r.damage.Part == damage.Log {
		return nil
	}
	// Some damage kills the process while it opens the log. Opening counts each attempt, and fails after too many. A process that
	// survives resets the count.
	resetAttempts, err := damage.Opening(r.cfg.Dir, damage.Log)
	if err == nil {
		err = r.intactData.readLog(dir, r.cfg.LogStore)
		resetAttempts()
	}
	if errors.Is(err, damage.ErrLog) {
		r.log.Warn("the log is damaged, too", "error", err)
		r.damage.Part, r.damage.Reason = damage.Log, errors.Join(errors.New(r.damage.Reason), err).Error()
		return r.damage.Write(r.cfg.Dir)
	}
	return err
}
