package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// The rule for POST on a run in the Durable Streams protocol. It appends the events in c.Messages, closes the run, or both.

// appendRunStream decides about one append or close. The checks have a fixed order: unknown run, epoch, holder,
// outdated producer, duplicate, ended, waiting, the producer's sequence, Stream-Seq, framing, grammar, inbox. It changes
// nothing before all checks have passed.
func appendRunStream(tx *transaction, c *command.AppendRunStream) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal == nil && err == nil {
		refusal = mayWrite(r, c)
	}
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	// producer is nil unless the request has a producer's numbers or an idempotency key.
	producer, refusal, err := checkProducer(tx, &r.LogHead, c.Producer)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	if refusal := producer.checkStreamBody(func() uint64 { return command.HashBody(c.Messages.Events) }); refusal != nil {
		return refuse(refusal), nil
	}
	if producer.repeated() {
		return command.Result{Run: r.View(), Stream: producer.streamResult()}, nil
	}
	if r.Ended() {
		// Closing an ended run again is no error.
		if c.Close && len(c.Messages.Events) == 0 {
			return command.Result{Run: r.View(), Stream: producer.streamResult()}, nil
		}
		return refuse(&event.StreamClosed{Tail: r.Tail}), nil
	}
	// A run takes no appends while it waits for its thread, a time, a user's message or a child.
	if refusal := checkWaiting(r); refusal != nil {
		return refuse(refusal), nil
	}
	if refusal := producer.checkSequence(); refusal != nil {
		return command.Result{Refusal: refusal}, nil
	}
	// Stream-Seq is a text that a writer can send. It must grow with each append, compared byte by byte.
	if last := r.Framing.StreamSeq; c.Seq != "" && last != "" && c.Seq <= last {
		return refuse(&event.StreamSeqConflict{LastSeq: last}), nil
	}
	grammar, refusal, err := admitMessages(tx, r, &c.Messages)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	return writeMessages(tx, writableRun(tx, r), c, producer, grammar)
}

// mayWrite refuses a request that does not come from the run's writer. The right epoch is enough. Without an epoch, the
// holder's name must match, which is possible only until the lease is released. If the run was never leased, everybody
// can write.
func mayWrite(r *stored.Run, c *command.AppendRunStream) event.Refusal {
	switch {
	case c.Epoch != nil && *c.Epoch != r.Epoch:
		return &event.Fenced{Epoch: *c.Epoch, CurrentEpoch: r.Epoch}
	case c.Epoch != nil || r.Lease == "" || r.Ended():
		return nil
	case r.Lease == event.LeaseStateReleased:
		return &event.EpochRequired{CurrentEpoch: r.Epoch}
	case c.Holder != r.Holder:
		return &event.LeaseHeld{Holder: r.Holder}
	}
	return nil
}

// admitMessages makes the checks of an append that depend on its events, and returns the state of the grammar after them. That
// is nil if there are no events.
func admitMessages(tx *transaction, r *stored.Run, m *command.RunMessages) (*grammar.Walk, event.Refusal, error) {
	grammar, refusal, err := checkMessages(tx, r, m)
	if refusal != nil || err != nil {
		return nil, refusal, err
	}
	if refusal, err := checkInterruptRefs(tx, r, m.Events, nil); refusal != nil || err != nil {
		return nil, refusal, err
	}
	// If the run has timed out, the host's terminal event is refused, and the cluster ends the run as failed.
	if refusal, err := checkLateEnd(tx, r, grammar); refusal != nil || err != nil {
		return nil, refusal, err
	}
	// This comes last, because it can change the state. If the events take a user message from the run's inbox, the queued run
	// that has brought the message ends.
	refusal, err = takeInbox(tx, r, m.Events)
	return grammar, refusal, err
}

// writeMessages applies an accepted append or close. r must be the overlay's copy of the run, which may be changed.
func writeMessages(tx *transaction, r *stored.Run, c *command.AppendRunStream, producer *producerCheck, grammar *grammar.Walk) (command.Result, error) {
	first := r.Tail
	addMessages(tx, r, &c.Messages)
	r.UpdatedAt = tx.now
	if grammar != nil {
		if err := concludeEvents(tx, r, first, c.Messages.Events, grammar, nil); err != nil {
			return command.Result{}, err
		}
	}
	if producer != nil {
		if err := storeProducer(tx, &r.LogHead, producer, stored.Remembered{First: first, Tail: r.Tail, Body: producer.streamBody}); err != nil {
			return command.Result{}, err
		}
	}
	if c.Seq != "" {
		r.Framing.StreamSeq = c.Seq
	}
	// A writer that closes without a terminal event leaves the run open, and releases it for another host. Any other request
	// renews the lease.
	isHeldOrExpired := r.Lease.HasSlot()
	if c.Close && !r.Ended() && isHeldOrExpired {
		if err := releaseRun(tx, r, nil); err != nil {
			return command.Result{}, err
		}
	} else {
		// An expired lease becomes live again, because no other host has acquired the run.
		reviveRun(tx, r)
	}
	isHeld := r.Lease == event.LeaseStateHeld
	if c.LeaseMs > 0 && isHeld {
		r.LeaseMs = c.LeaseMs
	}
	leaseChanged(tx, r, isHeld) // the time of a held lease begins again
	return command.Result{
		Appended: command.Appended{FirstOffset: first, Tail: r.Tail, CancelRequested: r.CancelRequested},
		Run:      r.View(), Stream: producer.streamResult(),
	}, nil
}
