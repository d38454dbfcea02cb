package threads

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// This file reads a thread's runs together with its messages, so that both show the same moment.
//
// A thread can branch, for example when the user edits a message. A request can select one branch by its last run, the head. The
// branch is then the chain of parents that leads to the head. To "fold" runs means to compute a projection from their events,
// such as the transcript. The result is called a fold, too.

// threadRead is a thread at one moment. Its view lists runs and interrupts, and has a cursor, which is a position in the thread's
// events. Its transcript has the messages from the events before that cursor.
type threadRead struct {
	event.ThreadView
	transcript projection.Fold // shared: it must not be changed
	release    func()          // must be called when the transcript was read
	missing    event.RunID     // the run at which the requested chain of parents stopped early

	// If runs have overlapped, the whole transcript may not identify the tool call of an interrupt. The view's NamedAt then maps
	// the interrupt's id to a run. upTo has the transcript of the thread up to each such run.
	upTo map[event.RunID]projection.Fold
}

// nameInterrupts changes t.Interrupts: the tool call of each gets the id that it has in the transcript. The two ids can differ,
// because a transcript renames an id that is used again. It uses the transcript in upTo, if the interrupt has one there.
func (t *threadRead) nameInterrupts() {
	for n, i := range t.Interrupts {
		projection.NameInterrupts(cmp.Or(t.upTo[t.NamedAt[i.InterruptID]], t.transcript), t.Interrupts[n:n+1])
	}
}

// maxThreadReads is how often a read of a thread is repeated because the thread changed meanwhile.
const maxThreadReads = 20

// history reads threads from this node's state. Each result is from one moment.
type history struct {
	threads Reader
	runs    Records
}

func (api *API) history() history { return history{api.Threads, api.Runs} }

// read reads a thread. View and messages come from two reads of the state. Either the second read uses the
// position of the first, or both are repeated until they include the same events. After a successful read, the
// caller must call t.release.
func (r history) read(ctx context.Context, id event.ThreadID, q event.ThreadQuery) (t threadRead, err error) {
	for range maxThreadReads {
		if t.ThreadView, err = r.threads.Thread(ctx, id, q); err != nil {
			return t, err
		}
		same, calls := true, interruptCalls{runs: r.runs}
		// addTo adds the tool call to each interrupt of the view that an open run has resumed. The cases then read the messages.
		switch err = calls.addTo(ctx, &t.ThreadView); {
		case err != nil:
		case q.Head != "":
			same, err = r.foldChain(ctx, &t, q.Head)
		default:
			err = r.foldThread(ctx, &t)
		}
		// Try again if the head has got more events between the two reads, or if a run may have been deleted.
		consistent := same && err == nil
		failed := err != nil && !mayBeDeleted(err)
		if consistent || failed {
			return t, err
		}
	}
	return t, response.ErrUnavailable
}

// foldThread sets t.transcript, t.upTo and t.release for a request without a head.
func (r history) foldThread(ctx context.Context, t *threadRead) (err error) {
	t.upTo = make(map[event.RunID]projection.Fold)
	for _, run := range t.NamedAt {
		if t.upTo[run] != nil {
			continue
		}
		if t.upTo[run], _, err = r.runs.Fold(ctx, run, projection.KindTranscript, nil, event.ScopeThread); err != nil {
			return err
		}
	}
	t.transcript, t.release, err = r.threads.ThreadTranscript(ctx, t.ThreadID, t.Cursor)
	return err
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

// mayBeDeleted reports whether the cause of an error may be that a run was deleted between two reads.
func mayBeDeleted(err error) bool {
	return errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrThreadPurged) ||
		errors.Is(err, event.ErrOffsetOutOfRange)
}

// foldChain sets t.transcript to that of the branch that ends at head. It reports whether head still had the tail that the view
// shows. The ancestors have ended and cannot change. If the view is an older page of the runs, it lacks the head, and there is
// nothing to compare.
func (r history) foldChain(ctx context.Context, t *threadRead, head event.RunID) (same bool, err error) {
	fold, err := r.threads.FoldThread(ctx, t.ThreadID, head, projection.KindTranscript)
	if err != nil {
		return false, err
	}
	t.transcript, t.release, t.missing = fold.Folds[0], func() {}, fold.Missing
	for i := range t.Runs {
		if t.Runs[i].RunID == head {
			return fold.Runs[len(fold.Runs)-1].Tail == t.Runs[i].Tail, nil
		}
	}
	return true, nil
}

// connectEventsOfIdle returns the events for an AG-UI client that connects to a thread without an open run: the messages, the
// state, and the end of the last run. All three come from the same runs, so they show the same moment. If a new run has begun
// since, the client gets it with its next connect.
func (r history) connectEventsOfIdle(ctx context.Context, id event.ThreadID, in *connectInput) ([][]byte, error) {
	for range maxThreadReads {
		view, err := r.threads.Thread(ctx, id, event.ThreadQuery{Limit: 1})
		if err != nil {
			return nil, err
		}
		fold, err := r.threads.FoldThread(ctx, id, "", projection.KindTranscript, projection.KindState)
		if err != nil {
			return nil, err
		}
		if len(fold.Runs) == 0 {
			return projection.ConnectEmpty(in.run, id), nil
		}
		last := fold.Runs[len(fold.Runs)-1]
		// The view and the folds are two reads, so a run can have begun in between. Read again if their newest runs differ,
		// or if that run is open. But the folds omit a skipped run, which has ended before its turn, so it may differ.
		if len(view.Runs) == 0 || view.Runs[0].RunID != last.RunID && !view.Runs[0].Skipped || !last.Ended {
			continue
		}
		// Read the run's last record, which is its terminal event. The limits are 1 record and 1 byte, but a read gives at least
		// one whole record.
		page, err := r.runs.Records(ctx, last.RunID, last.Tail-1, 1, 1)
		if mayBeDeleted(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		// Folds[0] is the transcript, and Folds[1] the state. BeginRun makes the transcript treat the last run as over: no event
		// can continue a message that this run has left open.
		projection.BeginRun(fold.Folds[0], last.RunID)
		// The client gets a snapshot of both folds, and then the end of the last run with the interrupts that are still pending.
		// in.known has the ids of the messages that the client has already.
		connect := projection.Connect(last.RunID, id, fold.Folds[0], fold.Folds[1], in.known)
		projection.NameInterrupts(fold.Folds[0], view.Interrupts)
		// client.Named gives an event the ids that the snapshot uses. client.Tell converts it to what an AG-UI client accepts.
		client := projection.Join(last.RunID, id, fold.Folds[0])
		terminal := client.Named(page.Records[0].Raw)
		var events [][]byte
		for _, e := range append(connect, projection.ConnectEnd(last.RunID, id, terminal, pendingInterrupts(view.Interrupts))) {
			events = append(events, client.Tell(e)...)
		}
		return events, nil
	}
	return nil, response.ErrUnavailable
}
