package command

import "github.com/runlog/runlog/event"

// Repeatable reports whether a command is safe to retry after an unknown outcome. The earlier proposal can still take effect,
// before or after the second one. These commands are safe:
//
//   - an append with producer headers or an idempotency key: a repetition gets the same result as the first;
//   - an append with an expected offset and events: at most one of the two is written;
//   - a creation, a subscription, a claim, or the acquisition of a lease or lock with an idempotency key, likewise. A
//     creation without a key and without a holder changes nothing the second time;
//   - a deletion, a revocation, a cancel, the revival or release of a lease, the close of a stream or the restart of its TTL:
//     the second one changes nothing;
//   - the cluster's retention and the setting of its archive, whose values are replaced.
//
// For other commands the result is false. A second append without these marks would write the events twice. A second
// acquisition without a key would get another epoch. A second metadata patch could undo another patch that came in
// between. A verdict, which the leader proposes when a time is over, is not repeated, because the next leader decides again.
func Repeatable(c Command) bool {
	info := c.Kind().info()
	return info != nil && info.repeatable != nil && info.repeatable(c)
}

// The functions below are the field repeatable in the table of kinds (kinds.go). "numbered" refers to a producer's
// sequence number, and "keyed" to an idempotency key.

func always(Command) bool { return true }

func given(k event.IdempotencyKey) bool { return k != event.IdempotencyKey{} }

func numberedAppend(c Command) bool {
	a := c.(*Append)
	return a.Producer != nil || a.Expect != nil && len(a.Events) > 0
}

func numberedMessages(c Command) bool {
	a := c.(*AppendStream)
	return a.Producer != nil || len(a.Messages) == 0 // without messages, it can only close the stream
}

func numberedRunMessages(c Command) bool { return c.(*AppendRunStream).Producer != nil }

func keyedCreation(c Command) bool {
	r := c.(CreateRun)
	if r.Append != nil {
		return r.Append.Producer != nil
	}
	return given(r.Key) || r.Holder == ""
}

func keyedOpening(c Command) bool {
	r := c.(*OpenRunStream)
	return given(r.Key) || r.Holder == ""
}

func keyedLease(c Command) bool  { return given(c.(AcquireLease).Key) }
func keyedLock(c Command) bool   { return given(c.(AcquireLock).Key) }
func keyedStream(c Command) bool { return given(c.(*CreateStream).Key) }

func keyedSubscription(c Command) bool {
	if owned, ok := c.(*OwnedSubscribe); ok {
		return given(owned.Key)
	}
	return given(c.(*Subscribe).Key)
}
