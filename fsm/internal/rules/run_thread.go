package rules

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the state of a thread, which changes only with its runs. That state is the list of runs, and the interrupts.
//
// An interrupt is pending from the end of the run that raised it until a later run resumes it with a decision. If that later run fails,
// the interrupt usually opens again. In some cases it remains closed, and the decision "stays": see [reopenInterrupts].
//
// Stored names use older words: an "answer" is a decision, and a "place" is a position in the thread. Of an interrupt, Asked and
// AskedBy are the id and the stream id (SID) of the run that raised it. Answerer and Answered are those of the run that resumed it.
// An event's Dialogue lists the interrupts that it raises (Asked) or resumes (Answers).
//
// In a thread's head, Live is the number of its runs, and Next the position of the next one. The overlay (tx.changes) holds the
// changes that are not on disk yet. tx.level is the cluster's feature level: a rule applies only from the level that has added it.
//
// A child is a run that a step of another run, its caller, has started and can wait for. That relation is a "call".

// writableThread returns the active overlay's copy of a thread's head, which can be changed.
func writableThread(tx *transaction, id event.ThreadID) (*stored.ThreadChange, error) {
	o := tx.changes
	if t := o.Threads[id]; t != nil {
		return t, nil
	}
	head, err := tx.state.FindThread(id)
	if err != nil {
		return nil, err
	}
	t := &stored.ThreadChange{ThreadHead: head, WasMetadata: head.Metadata}
	// Was is the time under which the list of threads has this one on disk, so that the flush can remove that entry.
	if head.Live > 0 {
		t.Was = head.Activity
	}
	// Estimate what this change adds to the next flush, in bytes and in keys.
	o.Grow(6*len(id) + len(head.Metadata) + 384)
	o.Keys += 6
	o.Threads[id], o.Heads[stored.FingerprintOf(id)] = t, &t.ThreadHead
	return t, nil
}

// joinThread gives a new run its position in its thread.
func joinThread(tx *transaction, r *stored.Run) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	// This is the thread's first run. The cycle tells the thread from a forgotten one with the same id.
	if t.Next == 0 {
		tx.changes.AddThreadName(r.Thread)
		t.Cycle = tx.changes.Meta.Forgetting.Cycle
	}
	r.Ordinal = t.Next
	t.ID = r.Thread
	t.Next++
	t.Live++
	t.Activity = tx.now
	tx.changes.SetPlace(r, stored.Placed{SID: r.SID})
	return nil
}

// leaveThread removes a deleted run from its thread. Its position is not used again. purged says that retention has deleted it.
func leaveThread(tx *transaction, r *stored.Run, purged bool) error {
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	if t.Live--; t.Live == 0 {
		t.ID, t.Metadata = "", ""
	}
	// If retention has purged the run, its position keeps the run's tail (the number of its events). So a reader of the thread
	// learns whether it has missed events.
	left := stored.Placed{}
	if purged {
		left = stored.Placed{Purged: true, Tail: r.Tail}
	}
	tx.changes.SetPlace(r, left)
	return forgetInterrupts(tx, t, r)
}

// newestRuns returns the newest runs that a thread still has, the newest first. most must not exceed their number. Otherwise the
// search would go on through the positions at the thread's start, where retention can have removed very many runs.
func newestRuns(tx *transaction, t *stored.ThreadHead, most uint64) ([]stored.StreamID, error) {
	runs, thread := make([]stored.StreamID, 0, most), stored.FingerprintOf(t.ID)
	for n := t.Next; n > 0 && len(runs) < cap(runs); n-- {
		p, err := tx.state.FindPosition(stored.Place{Thread: thread, Ordinal: n - 1})
		if err != nil {
			return nil, err
		}
		if !p.Gone() {
			runs = append(runs, p.SID)
		}
	}
	return runs, nil
}

const needsDecision = `answers a question that expects an approval, so its payload must be {"approved":true} or {"approved":false}`

// checkDecisions refuses events that resume an interrupt which is not pending: no run of the thread raised it, or it already
// has a decision, or it is resumed twice. It also checks the interrupt's terms: until when, by whom and how it can be resumed. A
// retry may repeat a decision that came in time. sender is the credential of the request, or nil without access control.
func checkDecisions(tx *transaction, r *stored.Run, events []event.Event, sender *event.Sender) (event.Refusal, error) {
	thread := r.Thread
	var all map[stored.Fingerprint]*stored.Interrupt
	seen := make(map[string]bool)
	for n := range events {
		d := events[n].Header.Dialogue
		if d == nil || len(d.Answers) == 0 {
			continue
		}
		if all == nil {
			t, err := tx.state.FindThread(thread)
			if err != nil {
				return nil, err
			}
			if all, err = tx.state.InterruptsOf(&t, thread); err != nil {
				return nil, err
			}
		}
		for at, resume := range d.Answers {
			i := all[stored.FingerprintOf(resume.InterruptID)]
			if i == nil {
				return &event.InterruptNotPending{InterruptID: resume.InterruptID}, nil
			}
			if refusal, err := checkResumable(tx, r, events[n].Raw, i, resume, sender); refusal != nil || err != nil {
				return refusal, err
			}
			switch {
			case seen[i.ID]:
				return &event.InvalidEvent{Index: n, Reason: "input.resume answers one interrupt twice"}, nil
			case i.Terms.ExpectsApproval && !resume.Cancelled && !event.AnswerDecides(&events[n], i.ID):
				return &event.InvalidEvent{Index: n, Reason: "input.resume[" + strconv.Itoa(at) + "] " + needsDecision}, nil
			}
			seen[i.ID] = true
		}
	}
	return nil, nil
}

// checkResumable refuses a decision on the interrupt i if that is not pending, has expired, or needs another credential. started is
// the event with the decision.
func checkResumable(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt, resume event.Answer, sender *event.Sender) (event.Refusal, error) {
	mayRepeat, err := repeatsDecision(tx, r, started, i)
	if err != nil {
		return nil, err
	}
	late, err := comesLate(tx, r, i, resume)
	switch {
	case err != nil:
		return nil, err
	// The interrupt already has a decision, and r is no retry that may repeat it.
	case i.Status != event.InterruptPending && !mayRepeat:
		return &event.InterruptNotPending{InterruptID: i.ID, Status: i.Status, ByRunID: i.Answerer}, nil
	// The interrupt needs a credential with write. Any other credential may only cancel it, without a payload.
	case i.Terms.NeedsWrite && sender != nil && !sender.Writes && (!resume.Cancelled || event.AnswerHasPayload(started, i.ID)):
		return &event.AnswerForbidden{InterruptID: i.ID, Needs: event.Grant{May: []event.Verb{event.MayWrite}, Thread: r.Thread}}, nil
	case late:
		return &event.InterruptNotPending{InterruptID: i.ID, Status: event.InterruptExpired}, nil
	}
	return nil, nil
}

// comesLate reports whether a decision must be refused because its interrupt has expired. A user may still cancel an expired interrupt,
// unless it belongs to a child run whose call has failed by the expiry: that child must not continue.
func comesLate(tx *transaction, r *stored.Run, i *stored.Interrupt, resume event.Answer) (bool, error) {
	// A retry is never late: it may repeat the decision of the run that it retries.
	if !i.Terms.Expired(tx.clock().TimeOfDay()) || r.RetryOf() != "" {
		return false, nil
	}
	if !resume.Cancelled {
		return true, nil
	}
	interrupted, err := tx.state.RunOf(i.AskedBy)
	// Unanswered says that the run is a child whose call has failed, because no decision came in time.
	return err == nil && interrupted.Unanswered(), err
}

// repeatsDecision reports whether a retry may repeat its decision on an interrupt that has not opened again.
func repeatsDecision(tx *transaction, r *stored.Run, started []byte, i *stored.Interrupt) (bool, error) {
	if tx.level < event.LevelEndings || r.RetryOf() == "" {
		return false, nil
	}
	switch {
	// No run has decided. The retry may decide only if the interrupted run is a child that got no decision in time (Unanswered).
	case i.Answerer == "":
		interrupted, err := tx.state.RunOf(i.AskedBy)
		return err == nil && interrupted.Unanswered(), err
	// A run is named, but none of its events has the decision: the cluster has cancelled the interrupt for a queued message.
	case i.Answered == (stored.StreamID{}):
		return overridesDismissal(tx, r, started, i)
	}
	// The decision has stayed. It must come from the same chain of retries as r. First is the run with which that chain began.
	by, gone, err := existingRun(tx, i.Answerer)
	return gone == nil && err == nil && by.SID == i.Answered && (by.ID == r.First() || by.First() == r.First()), err
}

// recordInterrupts records the interrupts and decisions in events. The events begin at offset first of the run, and
// checkDecisions has accepted them.
func recordInterrupts(tx *transaction, r *stored.Run, first event.Offset, events []event.Event) error {
	for n := range events {
		d := events[n].Header.Dialogue
		if d == nil {
			continue
		}
		t, err := writableThread(tx, r.Thread)
		if err != nil {
			return err
		}
		all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
		if err != nil {
			return err
		}
		at := first + event.Offset(n)
		var decisions map[string]event.Decision
		var calls map[string]string
		if tx.level >= event.LevelConversations {
			decisions, calls = event.DecisionsOf(events[n].Raw), event.AskedCalls(events[n].Raw)
		}
		for _, resume := range d.Answers {
			i := *all[stored.FingerprintOf(resume.InterruptID)]
			// Count the decision for the run. If the interrupt has one already, r is a retry that repeats it, and nothing else
			// changes.
			if r.Answers++; i.Answered != (stored.StreamID{}) {
				continue
			}
			i.Status, i.Answerer, i.Answered, i.AnswerAt = event.InterruptResolved, r.ID, r.SID, at
			// The decision lets a tool run. Pinned says that the decision also names the interrupted run, so the approval must not
			// count if another run uses the interrupt's id. A change of t.Approvals outdates a node's review of another approval.
			// See run_approval.go.
			if decision := decisions[i.ID]; decision.Permits {
				i.ApprovedBy, i.Pinned = r.SID, decision.AskedBy != ""
				t.Approvals++
			}
			if resume.Cancelled {
				i.Status = event.InterruptCancelled
			}
			setInterrupt(tx, t, r.Thread, all, i)
			// If the interrupted run is a child, r takes its place in the call.
			if err := continueCall(tx, r, i.AskedBy); err != nil {
				return err
			}
		}
		var terms map[string]event.Terms
		if len(d.Asked) > 0 && tx.level >= event.LevelRetries {
			terms = event.AskedTerms(events[n].Raw)
		}
		// Record the interrupts that the event raises. Each replaces an older one with the same id.
		for index, id := range d.Asked {
			replaced := all[stored.FingerprintOf(id)]
			// If the replaced interrupt was the pending one of a child, r takes that child's place in the call.
			if err := continueCallAfterReplace(tx, r, replaced); err != nil {
				return err
			}
			i := stored.Interrupt{ID: id, Terms: terms[id], Call: calls[id], Asked: r.ID, AskedBy: r.SID, AskedAt: at, Index: uint64(index), Status: event.InterruptPending}
			// An older cluster ignores the term that a decision must say "approved": true or false.
			i.Terms.ExpectsApproval = i.Terms.ExpectsApproval && tx.level >= event.LevelLifetimes
			if replaced != nil && tx.level >= event.LevelConversations {
				carryOver(&i, replaced) // keeps the approval of the older interrupt
			}
			setInterrupt(tx, t, r.Thread, all, i)
		}
	}
	return nil
}

// reopenInterrupts makes the interrupts that a run resumed pending again, because the run did not succeed.
//
// The decisions stay instead in three cases:
//   - The run has cleanups: children that start after its failure, for example to undo its effects. Another decision would
//     build on things that are gone.
//   - [cancelWithQuestions] has set Stays.
//   - The run is an edit that has replaced the interrupted run: see [replacesInterruptedRun].
func reopenInterrupts(tx *transaction, r *stored.Run) error {
	if !state.ReopensInterrupts(r) {
		return nil
	}
	t, err := writableThread(tx, r.Thread)
	if err != nil {
		return err
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	resumed := make(map[stored.Fingerprint]*stored.Interrupt)
	for id, i := range all {
		if i.Answered == r.SID {
			resumed[id] = i
		}
	}
	for _, id := range stored.SortedKeys(resumed) {
		i := *resumed[id]
		replaced, err := replacesInterruptedRun(tx, r, &i)
		if err != nil {
			return err
		}
		// Stays has a second use: it tells later runs that the tool may have run, so that they look for its step records. So
		// an edit sets it only if the call was approved. Without an approval, replaced alone keeps the interrupt closed.
		i.Stays = i.Stays || r.Dispatch.OrZero().Cleanups > 0 || replaced && i.ApprovedBy != stored.StreamID{}
		if !i.Stays && !replaced {
			i.Status, i.Answerer, i.Answered, i.AnswerAt = event.InterruptPending, "", stored.StreamID{}, 0
		}
		setInterrupt(tx, t, r.Thread, all, i)
	}
	return nil
}

// interruptsByRun lists a thread's interrupts by the run that raised them. It can still contain an id that another run has used
// again later.
type interruptsByRun map[stored.StreamID][]stored.Fingerprint

// forgetInterrupts removes the interrupts of a deleted run. Its decisions on other interrupts stay. One log entry can delete
// many runs of a thread. So the thread's interrupts are grouped by run only once, and kept in tx.interruptIndex.
func forgetInterrupts(tx *transaction, t *stored.ThreadChange, r *stored.Run) error {
	// Only a run with the status waiting has raised interrupts.
	if t.Interrupts == 0 || r.Status != event.StatusWaiting {
		return nil
	}
	all, err := tx.state.InterruptsOf(&t.ThreadHead, r.Thread)
	if err != nil {
		return err
	}
	byRun := tx.interruptIndex[r.Thread]
	if byRun == nil {
		byRun = make(interruptsByRun)
		for id, i := range all {
			byRun[i.AskedBy] = append(byRun[i.AskedBy], id)
		}
		if tx.interruptIndex == nil {
			tx.interruptIndex = make(map[event.ThreadID]interruptsByRun)
		}
		tx.interruptIndex[r.Thread] = byRun
	}
	for _, id := range byRun[r.SID] {
		if i := all[id]; i == nil || i.AskedBy != r.SID {
			continue
		}
		delete(all, id)
		t.Interrupts--
		t.InterruptXor.Xor(id)
		tx.changes.SetInterrupt(stored.InterruptKey{Thread: stored.FingerprintOf(r.Thread), ID: id}, nil)
	}
	return nil
}

// setInterrupt adds or replaces an interrupt in the overlay and in all, which has the interrupts of the thread. The thread's head
// keeps their number and the XOR of their ids, with which a later read detects a missing one.
func setInterrupt(tx *transaction, t *stored.ThreadChange, thread event.ThreadID, all map[stored.Fingerprint]*stored.Interrupt, i stored.Interrupt) {
	id := stored.FingerprintOf(i.ID)
	if all[id] == nil {
		t.Interrupts++
		t.InterruptXor.Xor(id)
	}
	all[id] = &i
	if byRun := tx.interruptIndex[thread]; byRun != nil {
		byRun[i.AskedBy] = append(byRun[i.AskedBy], id)
	}
	tx.changes.SetInterrupt(stored.InterruptKey{Thread: stored.FingerprintOf(thread), ID: id}, &i)
	tx.effects.Write(i.Encode())
	// If this is the thread of a child, its call is checked again, because it depends on the child's interrupts.
	callChanged(tx, thread)
}
