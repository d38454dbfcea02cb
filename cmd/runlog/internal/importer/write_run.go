package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file writes one recording, which is one run in an imported file, into the cluster. It finds or creates the run, and
// appends the events that are missing. So an import can be repeated after any failure.

// The lease of a run that is being imported. The run has no takeover window, so it is never offered to hosts. The lease
// is as long as possible, because an import that was killed can continue the run only until it expires.
const (
	holder  = "runlog-import"
	leaseMs = 600_000
)

// maxNames is the number of ids that are tried for one recording.
const maxNames = 100

var errNoID = errors.New("all ids that the run could get are taken: choose another --prefix")

// runImport is the import of one recording.
type runImport struct {
	cl  *client.Client
	rec *recording
	// origin goes into the run's metadata. Its digest identifies the recording.
	origin imports.Source
	times  event.RecordedTimes
	wanted ids // the run gets another id if this one is taken
	result Result
}

// run finds or creates the recording's run, and appends the events that it does not have yet.
func (l *runImport) run(ctx context.Context) error {
	for n := range maxNames {
		chosen := l.idsOfAttempt(n)
		run, err := l.findOrCreate(ctx, chosen)
		// The id belongs to a deleted run, or somebody has just created a run with it. Try the next id.
		if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunExists) {
			continue
		}
		if err != nil {
			return err
		}
		// The id belongs to a run that was not imported from this recording.
		if origin, _ := imports.SourceOf(run.Metadata); origin.Digest != l.origin.Digest || run.ThreadID != chosen.thread {
			continue
		}
		// eventsAs writes the chosen ids into the events that start and end the run.
		events := l.rec.eventsAs(chosen)
		l.result.RunID, l.result.ThreadID = run.RunID, run.ThreadID
		if !run.Ended {
			return l.write(ctx, run, events)
		}
		// An earlier import has written this run. If the cluster has closed it too early, import it again under the next id.
		if whole, err := l.hasAll(ctx, run, events); whole || err != nil {
			return err
		}
		l.discard(ctx, run.RunID)
	}
	return errNoID
}

// idsOfAttempt returns the ids for attempt n. The run ids are ID, ID-DIGEST, ID-DIGEST-2, ID-DIGEST-3 and so on. They depend only on the
// recording, so that a later import tries the same ones.
func (l *runImport) idsOfAttempt(n int) ids {
	chosen := l.wanted
	if n > 0 {
		chosen.run += event.RunID("-" + l.origin.Digest[:8])
	}
	if n > 1 {
		chosen.run += event.RunID("-" + strconv.Itoa(n))
	}
	// Without a recorded thread, the run gets a thread of its own. Two files with the same name or run id must not share one.
	if l.rec.thread == "" {
		chosen.thread = event.ThreadID(chosen.run)
	}
	// A run that names itself as its parent begins a new branch of its thread. This must stay so under another id.
	if l.rec.parent != "" && l.rec.parent == l.rec.run {
		chosen.parent = chosen.run
	}
	return chosen
}

// findOrCreate reads first, because a creation with a holder would acquire the open run of a host.
func (l *runImport) findOrCreate(ctx context.Context, chosen ids) (event.Run, error) {
	run, err := l.cl.Run(ctx, chosen.run, client.View{Linearizable: true})
	if !errors.Is(err, event.ErrRunNotFound) {
		return run, err
	}
	n := client.NewRun{
		RunID: chosen.run, ThreadID: chosen.thread, ParentRunID: chosen.parent, Started: new(false),
		Holder: holder, LeaseMs: leaseMs, TakeoverMs: new(int64(0)), IdempotencyKey: l.origin.Digest, Recorded: l.times,
	}
	// The recording breaks AG-UI's rules for the order of events, so a strict run would reject it.
	if l.rec.violation != nil {
		n.Grammar = event.GrammarLenient
	}
	if n.Metadata, err = rawjson.Marshal(map[string]imports.Source{"import": l.origin}); err != nil {
		return run, err
	}
	created, err := l.cl.CreateRun(ctx, n)
	return created.Run, err
}

// write appends the events after the run's tail. If they have no end, or if the run rejects one of them, it releases the lease with
// a takeover window of 0, so that the cluster closes the run.
func (l *runImport) write(ctx context.Context, run event.Run, events []event.Event) error {
	err := l.append(ctx, run, events)
	// No release is needed in two cases. All events are stored, and they have ended the run. Or the error is not about an event
	// (no LineError), such as a lost connection, and the run stays open for a later import.
	if err == nil && l.rec.ended || err != nil && !errors.As(err, new(*eventfile.LineError)) {
		return err
	}
	return errors.Join(err, l.cl.Release(ctx, run.RunID, run.Epoch, new(int64(0))))
}

// append sends the events from the run's tail on. The RUN_STARTED of a recording can have decisions on interrupts, which the
// cluster may reject. append then rewrites that event in events (changeStart), and the loop sends the batch again.
func (l *runImport) append(ctx context.Context, run event.Run, events []event.Event) error {
	for at := run.Tail; at < event.Offset(len(events)); {
		batch := nextBatch(events[at:])
		done, err := l.cl.Append(ctx, event.Batch{Run: run.RunID, Epoch: &run.Epoch, Expect: &at, Events: batch})
		var (
			notPending *event.InterruptNotPending
			invalid    *event.InvalidEvent
		)
		switch {
		case err == nil:
			at, l.result.Added = done.Tail, l.result.Added+len(batch)
		// First try without the ids of the interrupted runs, because the import can have given these runs other ids.
		case errors.As(err, &notPending) && notPending.Status == event.InterruptReplaced && changeStart(batch, withoutInterruptedRuns):
		// Otherwise store the decisions under another name, so that they resume nothing.
		case errors.As(err, &notPending) && changeStart(batch, withoutDecisions):
			l.addNote("it resumes interrupt %q, which is not pending: input.resume was stored as input.recordedResume", notPending.InterruptID)
		case errors.As(err, &invalid) && invalid.Index < len(batch):
			return &eventfile.LineError{Line: l.rec.events[int(at)+invalid.Index].Line, Err: errors.New(invalid.Reason)}
		default:
			return err
		}
	}
	return nil
}

// nextBatch returns as many events as one append can have.
func nextBatch(events []event.Event) []event.Event {
	n, size := 1, len(events[0].Raw)
	for ; n < min(len(events), event.MaxBatchEvents); n++ {
		if size += len(events[n].Raw) + 1; size > event.MaxBatchBytes {
			break
		}
	}
	return events[:n]
}

// changeStart applies change to the RUN_STARTED of a batch, and reports whether that has changed it.
func changeStart(batch []event.Event, change func(raw []byte) []byte) (changed bool) {
	for i, e := range batch {
		if e.Header.Type == event.TypeRunStarted {
			batch[i].Raw = change(e.Raw)
			changed = changed || !bytes.Equal(batch[i].Raw, e.Raw)
		}
	}
	return changed
}

// hasAll reports whether an ended run has all events of the recording. Usually the run's tail shows this. But if the cluster has
// closed the run, as lost or cancelled, it has added events of its own. Then hasAll compares the recording's last event with the
// event at that offset.
func (l *runImport) hasAll(ctx context.Context, run event.Run, events []event.Event) (bool, error) {
	last := event.Offset(len(events) - 1)
	if run.Tail <= last || run.Status != event.StatusLost && run.Status != event.StatusCancelled {
		return run.Tail > last, nil
	}
	page, err := l.cl.Events(ctx, run.RunID, client.EventsQuery{From: last, Limit: 1, Linearizable: true})
	if err != nil || len(page.Records) == 0 {
		return false, err
	}
	return bytes.Equal(withoutDecisions(page.Records[0].Raw), withoutDecisions(events[last].Raw)), nil
}

// discard deletes a run that the cluster closed before an earlier import had written all its events.
func (l *runImport) discard(ctx context.Context, id event.RunID) {
	if err := l.cl.DeleteRun(ctx, id); err != nil {
		l.addNote("an earlier import left the incomplete run %s, which could not be deleted: %v", id, err)
		return
	}
	l.addNote("it replaces the incomplete run %s of an earlier import", id)
}

func (l *runImport) addNote(format string, args ...any) {
	l.result.Notes = append(l.result.Notes, fmt.Sprintf(format, args...))
}
