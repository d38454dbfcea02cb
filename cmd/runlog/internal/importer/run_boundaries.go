package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/event"
)

// layout says to which run each event of a file belongs.
//
// Most events do not name their run. They belong to the open run that started last. This is right for runs that follow
// each other, and for a subagent's run inside another run. It can be wrong if two runs write at the same time, so such a
// file is rejected unless each of these events shows its run.
type layout struct {
	events []layoutEvent
	runs   []*runExtent // in the order of their starts
}

// layoutEvent is what a layout knows about one event.
type layoutEvent struct {
	run  *runExtent // nil while it is unknown
	line int32
	end  bool // the event is RUN_FINISHED or RUN_ERROR
	// ambiguous means that the event has the id of a message or call of run, but can also belong to another run.
	ambiguous bool
}

// runExtent is a run in a layout. Positions count the events of the file from 0.
type runExtent struct {
	id          string // as recorded; can be empty
	first, last int    // positions of its events
	// inside is the run that was open around this one when an event without a sign of its run was given to this one. Otherwise it
	// is nil. The importer reports this guess to the user in a note.
	inside *runExtent
}

// chatHint is for a file that may be from another program.
const chatHint = `to import a chat, write it as [{"type":"RUN_STARTED","input":{"messages":[…]}},{"type":"RUN_FINISHED"}] ` +
	"(for a list in OpenAI's form, give each message an id, rename tool_call_id to toolCallId, and rename tool_calls to toolCalls)"

// errNotAGUI is for a file from another program whose objects have a field "type", but none of AG-UI's types.
var errNotAGUI = errors.New("the file has no AG-UI event, such as RUN_STARTED or TEXT_MESSAGE_CONTENT; " + chatHint)

// readLayout reads a whole stream. It stops at the first error.
func readLayout(ctx context.Context, in io.Reader) (*layout, error) {
	s := layoutBuilder{named: map[string]*runInProgress{}, subjects: map[subject]*runInProgress{}}
	sawAGUIEvent := false
	for reader := eventfile.NewReader(in); ctx.Err() == nil; {
		e, err := reader.Next()
		switch {
		case errors.Is(err, io.EOF) && len(s.events) == 0:
			return nil, errors.New("the file has no event")
		case errors.Is(err, io.EOF) && !sawAGUIEvent:
			return nil, errNotAGUI
		case errors.Is(err, io.EOF):
			return &s.layout, s.complete()
		case !sawAGUIEvent && errors.As(err, new(*event.SyntaxError)):
			return nil, fmt.Errorf("%w; %s", err, chatHint)
		case err != nil:
			return nil, err
		}
		sawAGUIEvent = sawAGUIEvent || e.Header.Type != event.TypeUnknown
		s.add(e)
	}
	return nil, ctx.Err()
}

// layoutBuilder is the first of two passes. It assigns the events that show their run: by the run's id, or by the id of a message or
// call that the run has begun. [layout.complete] is the second pass, and assigns the others.
type layoutBuilder struct {
	layout
	current  *runInProgress             // the run of the last event that has clearly shown its run
	previous event.Type                 // of the last event
	named    map[string]*runInProgress  // the latest run with each id
	subjects map[subject]*runInProgress // the messages and calls of runs that have not ended
}

// runInProgress is a run in a [layoutBuilder].
type runInProgress struct {
	runExtent
	started, ended bool
	subjects       []subject
}

// subject is a message or a tool call.
type subject struct {
	call bool
	id   string
}

func (s *layoutBuilder) add(e eventfile.Entry) {
	var (
		run   *runInProgress
		entry = layoutEvent{line: int32(e.Line), end: isEnd(e)}
	)
	// The first event of a file starts a run, whatever its type.
	if e.Header.Type == event.TypeRunStarted || s.current == nil {
		run = s.start(e)
	} else if run = s.byName(e); run == nil {
		run, entry.ambiguous = s.bySubject(e.Header)
	}
	if run != nil {
		entry.run = &run.runExtent
		if !entry.ambiguous {
			s.current, run.last = run, len(s.events)
		}
	}
	s.events, s.previous = append(s.events, entry), e.Header.Type
	s.trackSubjects(e)
}

// start returns the run that an event starts. Some producers send RUN_STARTED twice in a row, or after other events.
func (s *layoutBuilder) start(e eventfile.Entry) *runInProgress {
	run, id := s.current, recordedID(e, "runId", "run_id")
	// The current run continues in two cases: it has had no RUN_STARTED yet, or the event directly repeats its RUN_STARTED.
	if run == nil || run.ended || run.started && (s.previous != event.TypeRunStarted || id != run.id) {
		run = &runInProgress{first: len(s.events)}
		s.runs = append(s.runs, &run.runExtent)
	}
	if e.Header.Type == event.TypeRunStarted {
		run.id, run.started = id, true
		if id != "" {
			s.named[id] = run
		}
	}
	return run
}

// byName returns the run whose id an event has. Some producers end a run with another id than its own. So the id of a
// run that was over when the latest run started does not count.
func (s *layoutBuilder) byName(e eventfile.Entry) *runInProgress {
	run := s.named[recordedID(e, "runId", "run_id")]
	if run == nil || run.ended && run.last < s.runs[len(s.runs)-1].first {
		return nil
	}
	return run
}

// bySubject returns the run that has begun the message or call of an event, or nil. ambiguous says that the event can also belong
// to the current run.
func (s *layoutBuilder) bySubject(h event.Header) (run *runInProgress, ambiguous bool) {
	switch h.Type {
	case event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd,
		event.TypeToolCallArgs, event.TypeToolCallEnd:
		return s.subjects[subjectOf(h)], false
	case event.TypeToolCallResult: // a later run can have the result of a call
		run = s.subjects[subjectOf(h)]
		return run, run != nil && run != s.current && !s.current.ended
	case event.TypeTextMessageChunk, event.TypeReasoningMessageChunk, event.TypeToolCallChunk: // a later run can use the id again
		run = s.subjects[subjectOf(h)]
		return run, run != nil && run != s.current
	}
	return nil, false
}

func subjectOf(h event.Header) subject {
	switch h.Type {
	case event.TypeToolCallStart, event.TypeToolCallArgs, event.TypeToolCallEnd, event.TypeToolCallChunk, event.TypeToolCallResult:
		return subject{true, h.ID}
	}
	return subject{false, h.ID}
}

// trackSubjects records that the current run begins a message or call, or ends.
func (s *layoutBuilder) trackSubjects(e eventfile.Entry) {
	run := s.current
	switch e.Header.Type {
	case event.TypeTextMessageStart, event.TypeReasoningMessageStart, event.TypeToolCallStart,
		event.TypeTextMessageChunk, event.TypeReasoningMessageChunk, event.TypeToolCallChunk:
		if key := subjectOf(e.Header); run.ended {
			delete(s.subjects, key)
		} else if key.id != "" && s.subjects[key] != run {
			s.subjects[key], run.subjects = run, append(run.subjects, key)
		}
	case event.TypeRunFinished, event.TypeRunError:
		for _, key := range run.subjects {
			if s.subjects[key] == run {
				delete(s.subjects, key)
			}
		}
		run.ended, run.subjects = true, nil
	}
}

// complete gives a run to the events that do not show theirs. It fails if that would be a guess.
func (l *layout) complete() error {
	var runs openRuns
	for at := range l.events {
		e := &l.events[at]
		runs.advance(e, at)
		switch {
		case e.run != nil && !e.ambiguous: // the first pass has assigned the event
		case len(runs.open) == 0, e.end && l.events[at-1].end: // some producers end a run twice
			e.run = runs.lastEnded
		default:
			runs.assignToNewest(e)
		}
		if runs.interleaved && runs.firstGuess != nil {
			return runs.firstGuess
		}
		e.run.last = max(e.run.last, at)
		if e.end {
			runs.end(e.run)
		}
	}
	return nil
}

// openRuns tracks which runs are open at a position of the file. Runs overlap while two or more are open.
type openRuns struct {
	open      []*runExtent // in the order of their starts
	lastEnded *runExtent

	interleaved bool  // in this overlap, a run has written while a later one was open
	firstGuess  error // about the first event of this overlap that does not show its run
}

// advance moves to the event at a position.
func (r *openRuns) advance(e *layoutEvent, at int) {
	if e.run != nil && e.run.first == at {
		// A run without an end is over if nothing more of it is known.
		r.open = append(slices.DeleteFunc(r.open, func(run *runExtent) bool { return run.last < at }), e.run)
	}
	if len(r.open) < 2 {
		r.interleaved, r.firstGuess = false, nil
	}
	if i := slices.Index(r.open, e.run); i >= 0 && i < len(r.open)-1 {
		r.interleaved = true
	}
}

// assignToNewest gives an event to the open run that started last. In an overlap, this is right only if the earlier runs pause
// meanwhile, as an agent does for its subagent. So it prepares the error for the case that they turn out to be interleaved.
func (r *openRuns) assignToNewest(e *layoutEvent) {
	e.run = r.open[len(r.open)-1]
	if len(r.open) == 1 {
		return
	}
	outer := r.open[len(r.open)-2]
	e.run.inside = outer
	if r.firstGuess == nil {
		r.firstGuess = &eventfile.LineError{Line: int(e.line), Err: fmt.Errorf(
			"runs %q and %q write at the same time, and this event has no runId: save the runs in separate files", outer.id, e.run.id)}
	}
}

func (r *openRuns) end(run *runExtent) {
	if i := slices.Index(r.open, run); i >= 0 {
		r.open, r.lastEnded = slices.Delete(r.open, i, i+1), run
	}
}

// eachRecording reads the stream of the layout again, and calls visit for each run in the order of their starts. It
// stops at the first error. Events that were added to the stream in the meantime are not read.
func (l *layout) eachRecording(in io.Reader, visit func(*recording) error) error {
	reader, waiting, begun := eventfile.NewReader(in), l.runs, map[*runExtent]*recording{}
	for at, p := range l.events {
		e, err := reader.Next()
		if errors.Is(err, io.EOF) || err == nil && (int32(e.Line) != p.line || isEnd(e) != p.end) {
			return errors.New("the file has changed during the import")
		}
		if err != nil {
			return err
		}
		if p.run.first == at {
			begun[p.run] = &recording{inside: p.run.inside}
		}
		begun[p.run].add(e)
		// Runs can overlap. A complete run waits until all runs that started before it are complete too.
		for ; len(waiting) > 0 && waiting[0].last <= at; waiting = waiting[1:] {
			r := begun[waiting[0]]
			delete(begun, waiting[0])
			if err := r.check(); err != nil {
				return err
			}
			if err := visit(r); err != nil {
				return err
			}
		}
	}
	return nil
}
