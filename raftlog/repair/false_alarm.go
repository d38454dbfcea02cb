package repair

import (
	"context"
	"errors"

	"github.com/runlog/runlog/raftlog/damage"
)

// errFalseAlarm ends a repair that is not necessary.
var errFalseAlarm = errors.New("the state was marked as damaged but is healthy")

// falseAlarm reads the state that is marked as damaged again, and reports whether the node can continue with it. All nodes may
// have marked their states at the same time, because of a defect in the program or in similar machines. Then they would
// wait for each other for ever. This does not apply to a state that differs from the majority's, and not to a log: a
// successful read does not prove that they are right.
func (r *repair) falseAlarm(ctx context.Context) bool {
	if r.cfg.VerifyState == nil || r.damage.Part != damage.State || r.damage.Diverged {
		return false
	}
	r.log.Warn("no other node can help: checking whether the state is really damaged")
	applied, err := r.cfg.VerifyState(ctx)
	if err == nil {
		// The state must also match the node's log and snapshots, so that the node can start with it.
		err = r.intactData.fits(applied)
	}
	if err != nil {
		if ctx.Err() == nil {
			r.log.Warn("the check did not prove that the state is healthy, so it stays marked as damaged", "error", err)
		}
		return false
	}
	r.log.Warn("false alarm: the check found no damage in the state, and the node continues with it",
		"applied", applied, "reason", r.damage.Reason, "since", r.damage.Since)
	return true
}
