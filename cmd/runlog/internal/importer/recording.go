package importer

import (
	"cmp"
	"crypto/sha256"
	"errors"

	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/event/imports"
)

// recording is one run in a file.
type recording struct {
	events []eventfile.Entry
	// run, thread and parent are the recorded ids. Each can be empty.
	run, thread, parent string
	started, ended      bool
	violation           error      // the first violation of AG-UI's rules for the order of events
	inside              *runExtent // the run that was open around this one, if it is not certain which events belong to which
	// afterEnd is the number of events after the end, which no run can store. The first one is on line afterEndLine.
	afterEnd, afterEndLine int
}

func isEnd(e eventfile.Entry) bool {
	return e.Header.Type == event.TypeRunFinished || e.Header.Type == event.TypeRunError
}

func (r *recording) add(e eventfile.Entry) {
	if r.ended {
		r.afterEnd, r.afterEndLine = r.afterEnd+1, cmp.Or(r.afterEndLine, e.Line)
		return
	}
	r.events, r.ended = append(r.events, e), isEnd(e)
	// The ids come from the first RUN_STARTED. A recording without one takes them from its end.
	if !r.started && (r.ended || e.Header.Type == event.TypeRunStarted) {
		r.started = !r.ended // true if e is the RUN_STARTED
		r.run, r.thread = recordedID(e, "runId", "run_id"), recordedID(e, "threadId", "thread_id")
		r.parent = recordedID(e, "parentRunId", "parent_run_id")
	}
}

// check sets r.violation. A recording with a violation can still be imported as a lenient run, for which fewer rules hold. check
// returns an error if not even a lenient run would accept the events.
func (r *recording) check() error {
	if err := r.checkContent(); err != nil {
		return err
	}
	if r.violation = r.walk(true); r.violation == nil {
		return nil
	}
	return r.walk(false)
}

// walk checks the events against the strict or the lenient grammar, as the cluster would.
func (r *recording) walk(strict bool) error {
	used, first := map[grammar.IDHash]bool{}, r.events[0].Header
	// Reuse allows an id to be started again when it is no longer open.
	w := grammar.NewWalk(grammar.Progress{}, grammar.Rules{
		Strict: strict, Reuse: true, Run: first.RunID, Thread: first.ThreadID, Used: func(h grammar.IDHash) bool { return used[h] },
	})
	for i := range r.events {
		if reason := w.Take(&r.events[i].Header); reason != "" {
			return &eventfile.LineError{Line: r.events[i].Line, Err: errors.New(reason)}
		}
		// w.Added has the ids that the event has begun to use. The walk leaves it to its caller to remember them.
		for _, h := range w.Added {
			used[h] = true
		}
		w.Added = w.Added[:0]
	}
	return nil
}

// checkContent returns an error if a message would lose its calls or a part, because they are in a provider's form.
func (r *recording) checkContent() error {
	for _, e := range r.events {
		listing := event.Event{Raw: e.Raw, Header: event.Header{Type: e.Header.Type}} // without the flaws that a lenient run accepts
		listing.FlagLostCalls(nil)
		if reason := cmp.Or(listing.Header.Flaw, listing.LostPart()); reason != "" {
			return &eventfile.LineError{Line: e.Line, Err: errors.New(reason)}
		}
	}
	return nil
}

// size returns the number of bytes in the events.
func (r *recording) size() (n int64) {
	for _, e := range r.events {
		n += int64(len(e.Raw))
	}
	return n
}

// sum identifies the events. It does not depend on the file's name, encoding or line ends.
func (r *recording) sum() (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, e := range r.events {
		h.Write(e.Raw)
	}
	h.Sum(sum[:0])
	return sum
}

// times returns the earliest timestamp, if that is a date, and the time until the latest one, if there are two.
func (r *recording) times() (times event.RecordedTimes) {
	var first, last event.Time
	n := 0
	for _, e := range r.events {
		if at, ok := imports.ParseTimestamp(field(e.Raw, "timestamp")); ok {
			if n++; n == 1 {
				first = at
			}
			first, last = min(first, at), max(last, at)
		}
	}
	if first >= event.EarliestRecordedStart {
		times.StartedAt = first
	}
	if n >= 2 {
		times.DurationMs = new(int64(last - first))
	}
	return times
}
