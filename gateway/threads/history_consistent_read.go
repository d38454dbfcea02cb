package threads

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// This file reads a thread's runs together with its messages, so that both show the same moment. They come from two reads of the
// state, and an append can come between the two. Then the view, which is read first, lists a run with 7 events, but the transcript
// has the text of 8. There are two remedies:
//
//   - For the whole thread, the transcript is read only up to the view's cursor.
//   - For one branch, which a request names by its last run, the head, both reads are repeated until they agree.

// threadRead is a thread at one moment.
type threadRead struct {
	reads.ThreadView                 // its runs and interrupts, and its cursor, which is a position in the thread's events
	transcript       projection.Fold // shared: it must not be changed
	release          func()          // must be called when the transcript was read
	missing          event.RunID     // the run at which the requested branch stopped early, because it is gone

	// If runs have overlapped, the tool call of an interrupt can be missing in transcript. The view's NamedAt then names a run for
	// that interrupt. namedEarlier has such interrupts by their ids, with the call's id from the transcript up to that run.
	namedEarlier map[string]event.Interrupt
}

// maxThreadReads is how often a read of a thread is repeated because the thread changed meanwhile.
const maxThreadReads = 20

// history reads threads from this node's state. Each result is from one moment.
type history struct {
	threads Reader
	runs    Records
}

func (api *API) history() history { return history{api.Threads, api.Runs} }

// read reads a thread. After a successful read, the caller must call t.release.
func (r history) read(ctx context.Context, id event.ThreadID, q reads.ThreadQuery) (t threadRead, err error) {
	for range maxThreadReads {
		if t.ThreadView, err = r.threads.Thread(ctx, id, q); err != nil {
			return t, err
		}
		agree, err := r.addMessages(ctx, &t, q.Head)
		if err == nil && agree {
			return t, nil
		}
		if err != nil && !mayBeDeleted(err) {
			return t, err
		}
	}
	return t, response.ErrUnavailable
}

// addMessages completes t, which has only its view. It reports whether the messages agree with the view.
func (r history) addMessages(ctx context.Context, t *threadRead, head event.RunID) (agree bool, err error) {
	calls := interruptCalls{runs: r.runs}
	if err := calls.addTo(ctx, &t.ThreadView); err != nil {
		return false, err
	}
	if head != "" {
		return r.addBranchTranscript(ctx, t, head)
	}
	return true, r.addThreadTranscript(ctx, t)
}

// addBranchTranscript gives t the transcript of the branch that ends at head. It reports whether head still had the events that
// the view shows. The other runs of the branch have ended, and cannot change.
func (r history) addBranchTranscript(ctx context.Context, t *threadRead, head event.RunID) (agree bool, err error) {
	branch, err := r.threads.FoldThread(ctx, t.ThreadID, head, projection.KindTranscript)
	if err != nil {
		return false, err
	}
	t.transcript, t.release, t.missing = branch.Folds[0], func() {}, branch.Missing
	for i := range t.Runs {
		if t.Runs[i].RunID == head {
			return branch.Runs[len(branch.Runs)-1].Tail == t.Runs[i].Tail, nil
		}
	}
	return true, nil // the view is an older page of the runs, without the head
}

// addThreadTranscript gives t the transcript of the whole thread, up to the view's cursor.
func (r history) addThreadTranscript(ctx context.Context, t *threadRead) (err error) {
	if err := r.nameEarlier(ctx, t, projection.KindTranscript); err != nil {
		return err
	}
	t.transcript, t.release, err = r.threads.ThreadTranscript(ctx, t.ThreadID, t.Cursor)
	return err
}

// nameEarlier sets t.namedEarlier. Each transcript can be as large as the thread, so it keeps only one at a time.
func (r history) nameEarlier(ctx context.Context, t *threadRead, kind projection.Kind) error {
	byRun := make(map[event.RunID][]event.Interrupt)
	for _, interrupt := range t.Interrupts {
		if run, isNamedEarlier := t.NamedAt[interrupt.InterruptID]; isNamedEarlier {
			byRun[run] = append(byRun[run], interrupt)
		}
	}
	t.namedEarlier = make(map[string]event.Interrupt)
	for run, interrupts := range byRun { // in any order
		transcript, _, err := r.runs.Fold(ctx, run, kind, nil, event.ScopeThread)
		if err != nil {
			return err
		}
		projection.NameInterrupts(transcript, interrupts)
		for _, interrupt := range interrupts {
			t.namedEarlier[interrupt.InterruptID] = interrupt
		}
	}
	return nil
}

// mayBeDeleted reports whether the cause of an error may be that a run was deleted between two reads.
func mayBeDeleted(err error) bool {
	return errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrThreadPurged) ||
		errors.Is(err, event.ErrOffsetOutOfRange)
}

// useIDsOfActiveRun replaces the transcript of t by an older kind if the hosts of the active run get its ids, and they can differ.
// Their interrupts would otherwise name calls that their messages lack.
func (r history) useIDsOfActiveRun(ctx context.Context, t *threadRead, head event.RunID) error {
	if t.ActiveRun == nil || projection.EqualsOlder(t.transcript, projection.KindLevel17Transcript) {
		return nil
	}
	rules, err := hosthistory.RulesOf(ctx, r.runs, r.threads.Roster(), t.ActiveRun)
	if err != nil || rules.Kind == projection.KindTranscript {
		return err
	}
	kind := rules.Kind
	if kind == projection.KindLevel15Transcript { // readers never get its order of messages
		kind = projection.KindLevel17Transcript
	}
	thread, err := r.threads.FoldThread(ctx, t.ThreadID, head, kind)
	if err != nil {
		return err
	}
	t.transcript = thread.Folds[0]
	if len(t.namedEarlier) == 0 {
		return nil
	}
	return r.nameEarlier(ctx, t, kind)
}

// nameInterrupts gives the tool call of each interrupt the id that it has in the transcript, which renames ids that are used again.
func (t *threadRead) nameInterrupts() {
	for i, interrupt := range t.Interrupts {
		if named, isNamedEarlier := t.namedEarlier[interrupt.InterruptID]; isNamedEarlier {
			t.Interrupts[i].Interrupt = named.Interrupt
		} else {
			projection.NameInterrupts(t.transcript, t.Interrupts[i:i+1])
		}
	}
}

// exported returns the transcript for an export. Without a head, this is the newest branch, so that the export has no replies
// that the user has replaced.
func (r history) exported(ctx context.Context, t *threadRead, head event.RunID) (projection.Fold, error) {
	if head != "" {
		return t.transcript, nil
	}
	branch, err := r.threads.NewestBranch(ctx, t.ThreadID, t.Cursor)
	if branch == nil {
		return t.transcript, err
	}
	return branch, err
}
