package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// The rule for an append, which adds a batch of events to a run: all of them or none.

// applyAppend decides about one batch. The checks have a fixed order: unknown run, epoch, duplicate, ended, waiting,
// expected offset, producer gap, grammar, inbox. It changes nothing before all checks have passed. position is that of the
// command in its log entry. If the batch creates a run, it becomes a part of the run's internal id.
func applyAppend(tx *transaction, position int, b *event.Batch) (command.Result, error) {
	r, err := findRun(tx, b.Run)
	switch {
	case errors.Is(err, event.ErrRunNotFound):
		return appendFirst(tx, position, b)
	case errors.Is(err, event.ErrRunDeleted):
		return refuse(err), nil
	case err != nil:
		return command.Result{}, err
	}
	// The batch can take the messages of queued runs. takeInbox checks that, and then ends those runs.
	return appendWith(tx, r, b, func() (event.Refusal, error) { return takeInbox(tx, r, b.Events) })
}

// appendWith appends a batch to the run r, together with a change of other runs. It calls change when the batch is no duplicate
// and has passed all checks. If change refuses, it must have changed nothing, and the batch is not written either.
func appendWith(tx *transaction, r *stored.Run, b *event.Batch, change func() (event.Refusal, error)) (command.Result, error) {
	if refusal := checkEpoch(r, b.Epoch); refusal != nil {
		return command.Result{Refusal: refusal}, nil
	}
	// A producer numbers its appends. p says whether this one is a retry, or skips a number. It is nil without a producer.
	p, refusal, err := checkProducer(tx, &r.LogHead, b.Producer)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	if p.repeated() {
		return p.duplicate(r, b), nil
	}
	if refusal := checkPosition(r, b); refusal != nil {
		return command.Result{Refusal: refusal}, nil
	}
	if refusal := p.checkGap(); refusal != nil {
		return command.Result{Refusal: refusal}, nil
	}
	// The grammar is the set of rules for the order of events. walk is its state after the batch, such as the open messages.
	walk, refusal, err := checkEvents(tx, r, b.Events, nil)
	if refusal == nil && err == nil {
		// A host must not end a run that has timed out. This check then ends the run as failed, and refuses the batch.
		refusal, err = checkLateEnd(tx, r, walk)
	}
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	if refusal, err := change(); refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	return writeBatch(tx, writableRun(tx, r), b, p, walk)
}

// checkPosition refuses a batch if the run has ended or waits, or if its tail is not the expected offset.
func checkPosition(r *stored.Run, b *event.Batch) event.Refusal {
	if r.Ended() {
		return &event.RunEnded{TerminalOffset: r.Terminal}
	}
	if refusal := checkWaiting(r); refusal != nil {
		return refusal
	}
	if b.Expect != nil && *b.Expect != r.Tail {
		return &event.OffsetConflict{Expected: *b.Expect, Tail: r.Tail}
	}
	return nil
}

// checkEpoch refuses a writer that does not use the run's current epoch.
func checkEpoch(r *stored.Run, epoch *event.Epoch) event.Refusal {
	switch {
	case epoch == nil && r.Epoch > 0:
		return &event.EpochRequired{CurrentEpoch: r.Epoch}
	case epoch != nil && *epoch != r.Epoch:
		return &event.Fenced{Epoch: *epoch, CurrentEpoch: r.Epoch}
	}
	return nil
}

// writeBatch stores a batch that has passed all checks. r must be the copy that [writableRun] returns.
func writeBatch(tx *transaction, r *stored.Run, b *event.Batch, p *producerCheck, walk *grammar.Walk) (command.Result, error) {
	first := r.Tail
	for i := range b.Events {
		e := &b.Events[i]
		// A large event arrives with a compressed form, its frame, which is stored as it is. That is not possible in a run that wraps
		// each event in a numbered record, because the stored bytes then differ from the event.
		if frame := tx.frames[e]; frame != nil && !r.Framing.Records {
			tx.changes.AddFramedRecord(&r.LogHead, r.Epoch, tx.now, e.Raw, frame)
		} else {
			addBareEvent(tx, r, e.Raw)
		}
	}
	r.UpdatedAt = tx.now
	if err := concludeEvents(tx, r, first, b.Events, walk, nil); err != nil {
		return command.Result{}, err
	}
	if p != nil {
		if err := storeProducer(tx, &r.LogHead, p, stored.Remembered{First: first, Tail: r.Tail, Body: b.BodyHash}); err != nil {
			return command.Result{}, err
		}
	}
	// An append renews the lease, also an expired one. The rest wakes readers, and adds the append to the state hash.
	reviveRun(tx, r)
	tx.touchAppended(r, b.Events)
	tx.reportLease(r, true)
	tx.effects.Write(r.SID[:])
	tx.effect(uint64(first), uint64(r.Tail), r.Chain, uint64(r.Epoch), r.Used, uint64(len(r.Open)), r.Producers)
	return command.Result{Appended: command.Appended{FirstOffset: first, Tail: r.Tail, CancelRequested: r.CancelRequested}}, nil
}

// appendFirst appends to a run that does not exist. RUN_STARTED creates the run, without a lease.
func appendFirst(tx *transaction, position int, b *event.Batch) (command.Result, error) {
	if len(b.Events) == 0 || b.Events[0].Header.Type != event.TypeRunStarted {
		return refuse(event.ErrRunNotFound), nil
	}
	started := &b.Events[0].Header
	thread := started.ThreadID
	if thread == "" {
		thread = event.ThreadID(b.Run)
	}
	// The parent is optional, so its id is checked only if there is one.
	parentErr := event.CheckID("parentRunId", string(started.ParentRunID))
	if started.ParentRunID == "" {
		parentErr = nil
	}
	for _, err := range []error{event.CheckID("runId", string(b.Run)), event.CheckID("threadId", string(thread)), parentErr} {
		if err != nil {
			return refuse(&event.InvalidEvent{Reason: err.Error()}), nil
		}
	}
	// A run that does not exist has the epoch 0 and the tail 0.
	if b.Epoch != nil && *b.Epoch > 0 {
		return refuse(&event.Fenced{Epoch: *b.Epoch}), nil
	}
	if b.Expect != nil && *b.Expect > 0 {
		return refuse(&event.OffsetConflict{Expected: *b.Expect}), nil
	}
	var p *producerCheck
	if b.Producer != nil {
		p = &producerCheck{ref: b.Producer}
		if refusal := p.checkGap(); refusal != nil {
			return command.Result{Refusal: refusal}, nil
		}
	}
	r := newRun(tx, position, b.Run, thread, started.ParentRunID, true) // true: its events must follow the strict grammar
	r.SetOrigin(b.Sender, nil)
	walk, refusal, err := checkEvents(tx, r, b.Events, nil)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	// If the batch has only RUN_STARTED, the run waits for a claim, and inherits the agent of a run that it resumes.
	if err := planRun(tx, r, &command.CreateRun{}, b.Events); err != nil {
		return command.Result{}, err
	}
	if err := addRun(tx, r); err != nil {
		return command.Result{}, err
	}
	return writeBatch(tx, r, b, p, walk)
}
