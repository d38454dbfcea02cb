package lease

import (
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A verdict is a command that the leader proposes when a time is over. This file says which verdict a run or lock gets next, and
// builds the command. In the names of commands, "lapse" means that a lease expires, and "expire" that a run ends without a host.
// The takeover window is the time for which a run may be without a live lease.

// nextVerdict returns the next verdict and its time. false means that no verdict will come unless the item changes.
func (it *leaseItem) nextVerdict() (verdict command.Kind, at time.Duration, ok bool) {
	held := it.state == event.LeaseStateHeld
	switch {
	// The item waits for the result of a verdict, or for the end of a pause of its takeover window.
	case it.pending, it.parked != nil:
		return 0, 0, false
	// The run waits for a time, a message or a call. If the wait has an end (Until, in the log's time), the run starts then.
	case it.sleeps():
		return command.KindStartRun, ms(int64(it.offer.dispatch.Await.Until)), it.offer.dispatch.Await.Until != 0
	case it.lock:
		return command.KindExpireLock, it.leaseEnd, held
	case it.cancelRequested && held:
		return command.KindEnforceCancel, min(it.leaseEnd, it.cancelEnd), true
	case it.cancelRequested: // no holder can end the run, so the verdict is due at once (time 0)
		return command.KindEnforceCancel, 0, true
	// With a takeover window of 0, nobody gets time to take over, so the run ends together with its lease.
	case held && it.windowMs != nil && *it.windowMs == 0:
		return command.KindExpireRun, it.leaseEnd, true
	case held:
		return command.KindExpireLease, it.leaseEnd, true
	// Without a window, the run waits for a host for ever.
	case it.windowMs == nil:
		return 0, 0, false
	}
	return command.KindExpireRun, it.windowEnd, true
}

// command returns the verdict as a command, with the epoch and tail that it is based on. FailGivenBack comes only from
// [Lessor.dueGivenBack]: it fails a run that hosts have given back, when no other host is left.
func (it *leaseItem) command(verdict command.Kind) command.Command {
	switch verdict {
	case command.KindExpireLock:
		return command.ExpireLock{Name: event.LockName(it.id), Epoch: it.epoch}
	case command.KindExpireLease:
		return command.ExpireLease{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case command.KindEnforceCancel:
		return command.EnforceCancel{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case command.KindExpireRun:
		return command.ExpireRun{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case command.KindFailGivenBack:
		return command.FailGivenBack{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case command.KindStartRun:
		return command.StartRun{Run: it.id}
	}
	panic(fmt.Sprintf("lease: kind %d is not a verdict", verdict))
}

// nameOf returns the run or lock of a verdict.
func nameOf(verdict command.Command) name {
	switch c := verdict.(type) {
	case command.ExpireLock:
		return name{id: event.RunID(c.Name), lock: true}
	case command.ExpireLease:
		return name{id: c.Run}
	case command.EnforceCancel:
		return name{id: c.Run}
	case command.ExpireRun:
		return name{id: c.Run}
	case command.FailGivenBack:
		return name{id: c.Run}
	case command.StartRun:
		return name{id: c.Run}
	}
	panic(fmt.Sprintf("lease: %T is not a verdict", verdict))
}
