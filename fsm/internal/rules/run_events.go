package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// How events are added to a run: [checkEvents] checks them, [addBareEvent] adds them, and [concludeEvents] updates
// everything that depends on them: open spans, used ids, interrupts and decisions, and the run's end.
//
// A span is something that an event has begun and no event has ended yet, such as a message or a tool call. A run stores
// its events either bare, or each wrapped in a numbered record, as some clients of Durable Streams send them. "The active
// overlay's copy" of a run is the copy that [writableRun] returns, which a command may change.

// walkEvents checks the events against the run's grammar. An [event.Walk] does that one event after the other, on a copy of the
// run's progress, such as its open spans. The returned walk has the progress after the events, and the run is not changed.
func walkEvents(tx *transaction, r *stored.Run, events []event.Event) (*event.Walk, event.Refusal, error) {
	// The callback cannot return an error. So it leaves a failed read here, which is checked after each event.
	var damage error
	// Used says whether the run has had an id before. Reuse lets the run start such an id again, unless it is still open. Clusters
	// below LevelAgentStreams forbid that.
	w := event.NewWalk(r.Progress(), event.Rules{
		Strict: r.Strict, Run: r.ID, Thread: r.Thread, Reuse: tx.level >= event.LevelAgentStreams,
		Used: func(h event.IDHash) bool {
			ids, err := tx.state.UsedIDs(r)
			if err != nil {
				damage = err
			}
			return err == nil && ids.Has(h)
		},
	})
	if len(events) == 0 {
		return nil, &event.InvalidEvent{Reason: "the batch holds no event"}, nil
	}
	for i := range events {
		reason := w.Take(&events[i].Header)
		if damage != nil {
			return nil, nil, damage
		}
		if reason != "" {
			return nil, &event.InvalidEvent{Index: i, Reason: reason}, nil
		}
	}
	return w, nil, nil
}

// checkEvents rejects events that do not fit the run's grammar, and decisions on interrupts that are not open.
// [concludeEvents] needs the result. sender is the credential of a command that creates the run with these events, if the
// cluster is secure. It is nil for an append.
func checkEvents(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) (*event.Walk, event.Refusal, error) {
	walk, refusal, err := walkEvents(tx, r, events)
	if refusal == nil && err == nil {
		refusal, err = checkInterruptRefs(tx, r, events, sender)
	}
	return walk, refusal, err
}

// checkInterruptRefs compares events with the interrupts of their thread.
func checkInterruptRefs(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) (event.Refusal, error) {
	if refusal, err := checkDecisions(tx, r, events, sender); refusal != nil || err != nil {
		return refusal, err
	}
	return checkApprovals(tx, r, events)
}

// addBareEvent adds an event that was sent without a record around it. An empty run becomes a run of bare events. r
// must be the active overlay's copy.
func addBareEvent(tx *transaction, r *stored.Run, raw []byte) {
	if r.Tail == 0 {
		r.Framing.Records = false
	}
	addEvent(tx, r, raw)
}

// addEvent adds a bare event. In a run of records, it wraps the event into a record with the next number. r must be the
// active overlay's copy.
func addEvent(tx *transaction, r *stored.Run, raw []byte) {
	if r.Framing.Records {
		r.Framing.Seq++
		raw = event.Wrap(make([]byte, 0, len(raw)+event.WrapBytes), r.Framing.Seq, raw)
	}
	tx.changes.AddRecord(&r.LogHead, r.Epoch, tx.now, raw)
}

// concludeEvents updates the run after events that [checkEvents] accepted were added, beginning at offset first. r must
// be the active overlay's copy.
func concludeEvents(tx *transaction, r *stored.Run, first event.Offset, events []event.Event, walk *event.Walk) error {
	if err := recordInterrupts(tx, r, first, events); err != nil {
		return err
	}
	// The thread counts the events that list messages with tool calls. Such an event makes each earlier comparison of the
	// thread's calls with its approvals (a review) outdated.
	if err := countCallLists(tx, r, events); err != nil {
		return err
	}
	// First update the dispatch: the data that decides which host gets the run. Then, if the run has an event after RUN_STARTED, a
	// host works on it, perhaps without a lease. So the run's timeout begins.
	if updateDispatchAfterEvents(tx, r, first, events); r.Tail > 1 {
		beginTimeout(tx, r)
	}
	return advanceRun(tx, r, walk)
}

// advanceRun updates the run to the progress of a walk. If the walk has reached a terminal event, it ends the run.
func advanceRun(tx *transaction, r *stored.Run, w *event.Walk) error {
	overlay := tx.changes
	diffSpans(tx, r.SID, r.Open, w.Spans)
	r.Started, r.Open, r.LastSeq = w.Started, w.Spans, w.LastSeq
	// The events have used new ids. The head keeps their count and their XOR, by which a lost id is noticed.
	if len(w.Added) > 0 {
		ids, err := tx.state.UsedIDs(r)
		if err != nil {
			return err
		}
		for _, h := range w.Added {
			ids.Add(h)
			overlay.AddUsed(r.SID, h)
			r.Used++
			r.UsedXor.Xor(stored.Fingerprint(h))
		}
		tx.state.Cache.CountUsed(len(w.Added))
	}
	if w.Ended() {
		r.Status = w.End
		r.Terminal = r.Tail - 1
		r.EndedAt = tx.now
		tx.state.OpenRuns.Remove(r)
		tx.state.Cache.ForgetUsed(r.SID) // nothing can be added any more
		// 192 is about how many bytes this change adds to the next flush.
		overlay.Mark(r.SID, stored.ChangeEnded, 192)
		// Own counts the ended runs with their own retention time.
		if r.RetainMs != nil {
			overlay.Meta.Retention.Own++
		}
		// Queue the run for the archive, if there is one, and tell the search index about its end.
		markUnarchived(tx, r)
		touchIndex(tx, r)
		return handleRunEnd(tx, r)
	}
	return nil
}

// diffSpans stores the spans that differ. Both lists are sorted by Seq. For most events nothing changes, and both lists
// share their storage.
func diffSpans(tx *transaction, s stored.StreamID, old, now []event.Span) {
	if len(old) == len(now) && (len(old) == 0 || &old[0] == &now[0]) {
		return
	}
	i, j := 0, 0
	for i < len(old) || j < len(now) {
		// Merge the two lists: a span only in old was closed, a span only in now was opened, and one in both can have changed.
		switch {
		case j == len(now) || i < len(old) && old[i].Seq < now[j].Seq:
			tx.changes.SetSpan(s, old[i].Seq, nil)
			i++
		case i == len(old) || now[j].Seq < old[i].Seq:
			tx.changes.SetSpan(s, now[j].Seq, &now[j])
			j++
		default:
			if old[i] != now[j] {
				tx.changes.SetSpan(s, now[j].Seq, &now[j])
			}
			i, j = i+1, j+1
		}
	}
}

// handleRunEnd applies the consequences of a run's end to other runs, to its thread, and to the stream of changes. Its deferred
// children start, and the interrupts that it has resumed may open again. Its slot in a concurrency limit becomes free
// (passSlotOn), and the next queued run of its thread may start (passTurnOn). If it is a child, its caller may wake up.
func handleRunEnd(tx *transaction, r *stored.Run) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	t.Activity = tx.now
	if r.Status == event.StatusWaiting {
		tx.announce(event.ChangeWaiting, r)
	} else {
		tx.announce(event.ChangeEnded, r)
	}
	if err := startDeferred(tx, r); err != nil {
		return err
	}
	if err := reopenInterrupts(tx, r); err != nil {
		return err
	}
	if err := passSlotOn(tx, r); err != nil {
		return err
	}
	// The host has ended the run as cancelled without a request. So no cancel has reached the children yet.
	if r.Status == event.StatusCancelled && !r.CancelRequested {
		if err := cancelChildren(tx, r, event.DefaultCancelWithinMs); err != nil {
			return err
		}
	}
	if err := passTurnOn(tx, r.Thread); err != nil {
		return err
	}
	// Unheard says that no agent has seen the run: it has ended in the queue, or was skipped. So it gives no result to a caller.
	// But its end changes the thread's queue, and another run of the thread can be waiting for a message from that queue.
	if r.Dispatch.Unheard() {
		return queueChanged(tx, r.Thread)
	}
	return wakeCallers(tx, r)
}
