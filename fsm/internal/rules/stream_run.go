package rules

import (
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for a run that is written through the Durable Streams protocol: PUT creates or acquires it, and POST appends or
// closes. Its messages are bare events, or are "framed": each is wrapped in a record with a growing number. In this protocol, a run
// is "closed" if it has ended.
//
// A rule may change only the copy of a run that is in the active overlay, which holds the changes for the next flush.
// [writableRun] returns that copy. In the calls of leaseChanged and reportLease, true says that the lease's time begins again.

// openRunStream creates a run or finds the existing one. If the request names a holder, it also acquires the lease. position is
// that of the command in its log entry, and becomes part of a new run's internal id.
func openRunStream(tx *transaction, position int, c *event.OpenRunStream) (event.Result, error) {
	r, err := findRun(tx, c.Run)
	switch {
	case errors.Is(err, event.ErrRunNotFound):
		return openNewRunStream(tx, position, c)
	case errors.Is(err, event.ErrRunDeleted):
		return refuse(err), nil
	case err != nil:
		return event.Result{}, err
	// A retry of the request that has created the run, with the same idempotency key. It gets the same result.
	case c.Key != event.IdempotencyKey{} && c.Key == r.CreateKey:
		result := repeatedResult(r, r.CreateEpoch)
		result.Created = result.Refusal == nil
		return result, nil
	}
	// A repeated acquisition has raised the epoch itself, so its expected epoch no longer matches.
	_, again := r.AcquiredBy(c.Key)
	switch {
	case c.Epoch != nil && *c.Epoch != r.Epoch && !again:
		return refuse(&event.Fenced{Epoch: *c.Epoch, CurrentEpoch: r.Epoch}), nil
	case c.Thread != "" && c.Thread != r.Thread:
		return refuse(&event.StreamExists{What: "thread"}), nil
	case c.Closed != r.Ended():
		return refuse(&event.StreamExists{What: "closed state"}), nil
	case c.Holder == "" || r.Ended():
		return event.Result{Run: r.View()}, nil
	}
	return leaseRunStream(tx, r, c, again)
}

// leaseRunStream acquires the lease of an existing run. again says that the request repeats an acquisition.
func leaseRunStream(tx *transaction, r *stored.Run, c *event.OpenRunStream, again bool) (event.Result, error) {
	result, err := grantLease(tx, r, &event.AcquireLease{Holder: c.Holder, LeaseMs: c.LeaseMs, Key: c.Key})
	// leased is the copy of the run that has the new lease. Only a new lease takes the settings of the request.
	leased := tx.changes.Runs[r.SID]
	if again || result.Refusal != nil || err != nil || leased == nil {
		return result, err
	}
	// Opened changes the run: it takes the takeover window from the request, and also the framing if the run has no events.
	leased.Opened(c)
	runChanged(tx, leased)
	tx.reportLease(leased, true)
	result.Run = leased.View()
	return result, nil
}

// openNewRunStream creates a run whose id was never used.
func openNewRunStream(tx *transaction, position int, c *event.OpenRunStream) (event.Result, error) {
	if c.Epoch != nil && *c.Epoch > 0 {
		return refuse(&event.Fenced{Epoch: *c.Epoch}), nil
	}
	thread, parent := threadAndParentOf(c)
	// false gives the run the lenient grammar.
	r := newRun(tx, position, c.Run, thread, parent, false)
	r.SetOrigin(c.Sender, nil)
	walk, refusal, err := checkMessages(tx, r, &c.Messages)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case c.Closed && (walk == nil || !walk.Ended()):
		return refuse(&event.InvalidEvent{Reason: "a run is closed by its terminal event, which is not there"}), nil
	}
	if refusal, err := checkInterruptRefs(tx, r, c.Messages.Events, c.Sender); refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	// checkCreator and planRun take a CreateRun, so they get one with the fields that they need.
	if events := c.Messages.Events; len(events) > 0 {
		if refusal, err := checkCreator(tx, &event.CreateRun{Thread: thread, Started: &events[0], Sender: c.Sender}, nil); refusal != nil || err != nil {
			return event.Result{Refusal: refusal}, err
		}
	}
	return addRunStream(tx, r, c, walk)
}

// threadAndParentOf returns the thread and the parent of a new run. The thread is that of the request, or else that of RUN_STARTED, or
// else one with the run's own id.
func threadAndParentOf(c *event.OpenRunStream) (event.ThreadID, event.RunID) {
	thread, parent := event.ThreadID(c.Run), event.RunID("")
	if events := c.Messages.Events; len(events) > 0 && events[0].Header.Type == event.TypeRunStarted {
		h := &events[0].Header
		if event.CheckID("threadId", string(h.ThreadID)) == nil {
			thread = h.ThreadID
		}
		if event.CheckID("parentRunId", string(h.ParentRunID)) == nil {
			parent = h.ParentRunID
		}
	}
	if c.Thread != "" {
		thread = c.Thread
	}
	return thread, parent
}

// addRunStream stores a new run that has passed all checks. walk is the state of its grammar, or nil if it has no events.
func addRunStream(tx *transaction, r *stored.Run, c *event.OpenRunStream, walk *event.Walk) (event.Result, error) {
	// planRun decides which hosts can claim the run, and what it waits for.
	if err := planRun(tx, r, &event.CreateRun{Holder: c.Holder}, c.Messages.Events); err != nil {
		return event.Result{}, err
	}
	if err := addRun(tx, r); err != nil {
		return event.Result{}, err
	}
	r.CreateKey = c.Key
	r.Opened(c) // sets the takeover window and the framing
	if c.Holder != "" {
		r.CreateEpoch = nextEpoch(tx, r)
		holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	}
	if walk != nil {
		addMessages(tx, r, &c.Messages)
		if err := concludeEvents(tx, r, 0, c.Messages.Events, walk); err != nil {
			return event.Result{}, err
		}
	}
	leaseChanged(tx, r, true)
	return event.Result{Created: true, Run: r.View()}, nil
}

// appendRunStream decides about one append or close. The checks have a fixed order: unknown run, epoch, holder,
// outdated producer, duplicate, ended, waiting, the producer's sequence, Stream-Seq, framing, grammar, inbox. It changes
// nothing before all checks have passed.
func appendRunStream(tx *transaction, c *event.AppendRunStream) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal == nil && err == nil {
		refusal = mayWrite(r, c)
	}
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	// p has what the run knows about the request's idempotent producer. It is nil if the request names none.
	p, refusal, err := checkProducer(tx, &r.LogHead, c.Producer)
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	if p.repeated() {
		return event.Result{Run: r.View(), Stream: p.streamResult()}, nil
	}
	if r.Ended() {
		// Closing an ended run again is no error.
		if c.Close && len(c.Messages.Events) == 0 {
			return event.Result{Run: r.View(), Stream: p.streamResult()}, nil
		}
		return refuse(&event.StreamClosed{Tail: r.Tail}), nil
	}
	// A run takes no appends while it waits for its thread, a time, a user's message or a child.
	if refusal := checkWaiting(r); refusal != nil {
		return refuse(refusal), nil
	}
	if refusal := p.checkSequence(); refusal != nil {
		return event.Result{Refusal: refusal}, nil
	}
	// Stream-Seq is a text that a writer can send. It must grow with each append, compared byte by byte.
	if last := r.Framing.StreamSeq; c.Seq != "" && last != "" && c.Seq <= last {
		return refuse(&event.StreamSeqConflict{LastSeq: last}), nil
	}
	walk, refusal, err := admitMessages(tx, r, &c.Messages)
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	return writeMessages(tx, writableRun(tx, r), c, p, walk)
}

// admitMessages makes the checks of an append that depend on its events, and returns the state of the grammar after them.
//
// If the checks pass, it also changes the state. The run's inbox has users' messages, each as a queued run. If the events say
// that this run takes such a message, the queued run ends.
func admitMessages(tx *transaction, r *stored.Run, m *event.RunMessages) (*event.Walk, event.Refusal, error) {
	walk, refusal, err := checkMessages(tx, r, m)
	if refusal != nil || err != nil {
		return nil, refusal, err
	}
	if refusal, err := checkInterruptRefs(tx, r, m.Events, nil); refusal != nil || err != nil {
		return nil, refusal, err
	}
	// If the run has timed out, the host's terminal event is refused, and the cluster ends the run as failed.
	if refusal, err := checkLateEnd(tx, r, walk); refusal != nil || err != nil {
		return nil, refusal, err
	}
	refusal, err = takeInbox(tx, r, m.Events)
	return walk, refusal, err
}

// mayWrite refuses a request that does not come from the run's writer. The right epoch is enough. Without an epoch, the
// holder's name must match, which is possible only until the lease is released. If the run was never leased, everybody
// can write.
func mayWrite(r *stored.Run, c *event.AppendRunStream) event.Refusal {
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

// checkMessages checks messages against the run's framing and its grammar. Without messages it returns nil.
func checkMessages(tx *transaction, r *stored.Run, m *event.RunMessages) (*event.Walk, event.Refusal, error) {
	if len(m.Events) == 0 {
		return nil, nil, nil
	}
	if m.Framed() {
		if r.Tail > 0 && !r.Framing.Records {
			return nil, &event.InvalidEvent{Reason: "this run holds bare events, not records"}, nil
		}
		last := r.Framing.Seq
		for i, seq := range m.Seqs {
			// The numbers must grow. Only the first record of a run can have any number.
			if seq <= last && (r.Tail > 0 || i > 0) {
				return nil, &event.InvalidEvent{Index: i, Reason: fmt.Sprintf("record %d does not follow record %d", seq, last)}, nil
			}
			last = seq
		}
	}
	return walkEvents(tx, r, m.Events)
}

// addMessages writes messages that have passed all checks.
func addMessages(tx *transaction, r *stored.Run, m *event.RunMessages) {
	for i := range m.Events {
		if !m.Framed() {
			addBareEvent(tx, r, m.Events[i].Raw)
			continue
		}
		r.Framing.Records, r.Framing.Seq = true, m.Seqs[i]
		tx.changes.AddRecord(&r.LogHead, r.Epoch, tx.now, m.Events[i].Raw)
	}
}

// writeMessages applies an accepted append or close. r must be the result of [writableRun].
func writeMessages(tx *transaction, r *stored.Run, c *event.AppendRunStream, p *producerCheck, walk *event.Walk) (event.Result, error) {
	first := r.Tail
	addMessages(tx, r, &c.Messages)
	r.UpdatedAt = tx.now
	if walk != nil {
		if err := concludeEvents(tx, r, first, c.Messages.Events, walk); err != nil {
			return event.Result{}, err
		}
	}
	if p != nil {
		if err := storeProducer(tx, &r.LogHead, p, stored.Remembered{First: first, Tail: r.Tail}); err != nil {
			return event.Result{}, err
		}
	}
	if c.Seq != "" {
		r.Framing.StreamSeq = c.Seq
	}
	// The writer closes without a terminal event. The run stays open, and its lease, held or expired (Placed), is released for
	// another host. Any other request renews the lease.
	if c.Close && !r.Ended() && r.Lease.Placed() {
		if err := releaseRun(tx, r, nil); err != nil {
			return event.Result{}, err
		}
	} else {
		reviveRun(tx, r)
	}
	if c.LeaseMs > 0 && r.Lease == event.LeaseStateHeld {
		r.LeaseMs = c.LeaseMs
	}
	leaseChanged(tx, r, r.Lease == event.LeaseStateHeld)
	return event.Result{
		Appended: event.Appended{FirstOffset: first, Tail: r.Tail, CancelRequested: r.CancelRequested},
		Run:      r.View(), Stream: p.streamResult(),
	}, nil
}
