package lease

import (
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

// A verdict is a command that the leader proposes when a time is over. This file says which verdict a run or lock gets next, and
// builds the command. In the names of commands, "lapse" means that a lease expires, and "expire" that a run ends without a host.
// The takeover window is the time for which a run may be without a live lease.

// nextVerdict returns the next verdict and its time. false means that no verdict will come unless the item changes.
func (it *leaseItem) nextVerdict() (verdict event.Kind, at time.Duration, ok bool) {
	held := it.state == event.LeaseStateHeld
	switch {
	// The item waits for the result of a verdict, or for the end of a pause of its takeover window.
	case it.pending, it.parked != nil:
		return 0, 0, false
	// The run waits for a time, a message or a call. If the wait has an end (Until, in the log's time), the run starts then.
	case it.sleeps():
		return event.KindStartRun, ms(int64(it.offer.dispatch.Await.Until)), it.offer.dispatch.Await.Until != 0
	case it.lock:
		return event.KindExpireLock, it.leaseEnd, held
	case it.cancelRequested && held:
		return event.KindEnforceCancel, min(it.leaseEnd, it.cancelEnd), true
	case it.cancelRequested: // no holder can end the run, so the verdict is due at once (time 0)
		return event.KindEnforceCancel, 0, true
	// With a takeover window of 0, nobody gets time to take over, so the run ends together with its lease.
	case held && it.windowMs != nil && *it.windowMs == 0:
		return event.KindExpireRun, it.leaseEnd, true
	case held:
		return event.KindExpireLease, it.leaseEnd, true
	// Without a window, the run waits for a host for ever.
	case it.windowMs == nil:
		return 0, 0, false
	}
	return event.KindExpireRun, it.windowEnd, true
}

// command returns the verdict as a command, with the epoch and tail that it is based on. FailGivenBack comes only from
// [Lessor.dueGivenBack]: it fails a run that hosts have given back, when no other host is left.
func (it *leaseItem) command(verdict event.Kind) event.Command {
	switch verdict {
	case event.KindExpireLock:
		return event.ExpireLock{Name: event.LockName(it.id), Epoch: it.epoch}
	case event.KindExpireLease:
		return event.ExpireLease{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindEnforceCancel:
		return event.EnforceCancel{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindExpireRun:
		return event.ExpireRun{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindFailGivenBack:
		return event.FailGivenBack{Run: it.id, Epoch: it.epoch, Tail: it.tail}
	case event.KindStartRun:
		return event.StartRun{Run: it.id}
	}
	panic(fmt.Sprintf("lease: kind %d is not a verdict", verdict))
}

// nameOf returns the run or lock of a verdict.
func nameOf(verdict event.Command) name {
	switch c := verdict.(type) {
	case event.ExpireLock:
		return name{id: event.RunID(c.Name), lock: true}
	case event.ExpireLease:
		return name{id: c.Run}
	case event.EnforceCancel:
		return name{id: c.Run}
	case event.ExpireRun:
		return name{id: c.Run}
	case event.FailGivenBack:
		return name{id: c.Run}
	case event.StartRun:
		return name{id: c.Run}
	}
	panic(fmt.Sprintf("lease: %T is not a verdict", verdict))
}
