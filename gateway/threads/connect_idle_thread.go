package threads

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
)

// connectEventsOfIdle returns the events for an AG-UI client that connects to a thread without an open run: the messages, the
// state, and the end of the last run. All three show the same moment. If a new run has begun since, the client gets it with its
// next connect.
func (r history) connectEventsOfIdle(ctx context.Context, id event.ThreadID, in *connectInput) ([][]byte, error) {
	for range maxThreadReads {
		view, err := r.threads.Thread(ctx, id, reads.ThreadQuery{Limit: 1})
		if err != nil {
			return nil, err
		}
		fold, err := r.threads.FoldThread(ctx, id, "", projection.KindTranscript, projection.KindState)
		if err != nil {
			return nil, err
		}
		if len(fold.Runs) == 0 {
			return connect.Empty(in.run, id), nil
		}
		last := fold.Runs[len(fold.Runs)-1]
		if !showSameEndedRun(&view, last) {
			continue // a run has begun between the two reads
		}
		terminal, err := r.runs.Records(ctx, last.RunID, last.Tail-1, 1, 1) // the smallest read: one event
		if mayBeDeleted(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		idle := idleThread{
			id: id, lastRun: last.RunID, transcript: fold.Folds[0], state: fold.Folds[1], interrupts: view.Interrupts,
			terminalEvent: terminal.Records[0].Raw,
		}
		return idle.connectEvents(in.known), nil
	}
	return nil, response.ErrUnavailable
}

// showSameEndedRun reports whether a view and a transcript, whose last run is last, both end with the same ended run.
func showSameEndedRun(view *reads.ThreadView, last projection.ThreadRun) bool {
	if len(view.Runs) == 0 || !last.Ended {
		return false
	}
	// A skipped run has ended before its turn, and no transcript has it.
	newest := &view.Runs[0]
	return newest.RunID == last.RunID || newest.Skipped
}

// idleThread is a thread without an open run.
type idleThread struct {
	id                event.ThreadID
	lastRun           event.RunID
	terminalEvent     []byte // of lastRun
	transcript, state projection.Fold
	interrupts        []event.Interrupt
}

// connectEvents returns a snapshot of the messages and the state, and then the end of the last run with the pending interrupts.
// known has the ids of the messages that the client has already.
func (t *idleThread) connectEvents(known []string) (events [][]byte) {
	// The last run is over, so no event can continue a message that it has left open.
	projection.BeginRun(t.transcript, t.lastRun)
	snapshot := connect.CatchUp(t.lastRun, t.id, t.transcript, t.state, known)

	// A transcript renames ids that are used again. The interrupts and the terminal event must have the same ids.
	projection.NameInterrupts(t.transcript, t.interrupts)
	converter := connect.Join(t.lastRun, t.id, t.transcript)
	end := connect.End(t.lastRun, t.id, converter.Named(t.terminalEvent), pendingInterrupts(t.interrupts))

	for _, e := range append(snapshot, end) {
		events = append(events, converter.Tell(e)...) // Tell repairs what an AG-UI client would reject
	}
	return events
}
