package project

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The status of a run at an earlier offset, which is computed from its events like a projection.

// kindRun is the kind of the fold for [ProjectionReader.RunAt]. Only this package knows it. The number must stay the same,
// because it is in the keys of stored checkpoints.
const kindRun projection.Kind = 100

// newFold returns an empty fold of one run.
func newFold(r *stored.Run, kind projection.Kind) projection.Fold {
	if kind == kindRun {
		return &runFold{run: r}
	}
	return projection.New(kind)
}

// RunAt returns the run as it was when it had only the events before the offset at. The metadata and the takeover window are the
// current ones, because they are not events.
func (rd *ProjectionReader) RunAt(ctx context.Context, id event.RunID, at event.Offset) (event.Run, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return event.Run{}, err
	}
	defer s.Close()
	if at > s.Run.Tail {
		return event.Run{}, &event.OffsetOutOfRange{Offset: at, Tail: s.Run.Tail}
	}
	fold, err := rd.foldRun(ctx, s, kindRun, at)
	if err != nil {
		return event.Run{}, rd.state.StopIfDamaged(err)
	}
	v := fold.(*runFold).view()
	return *v, rd.state.StopIfDamaged(read.AddTerminal(ctx, s, v))
}

// runFold computes a run's status at an offset, and which messages and calls were open. It uses the grammar, which is the set of
// rules for the order of events, and tracks both in an [grammar.Progress].
type runFold struct {
	run   *stored.Run // the current run
	state runFoldState
}

type runFoldState struct {
	Version  int
	Progress grammar.Progress
	Tail     event.Offset
	Epoch    event.Epoch
	Updated  event.Time
	Ended    event.Time
}

const runFoldVersion = 1

// Apply processes one record. It walks through the grammar without the strict rules, because the events were already accepted.
func (f *runFold) Apply(rec event.Record) {
	st := &f.state
	st.Tail, st.Epoch, st.Updated = rec.Offset+1, rec.Epoch, rec.Time
	e, err := event.ParseEvent(rec.Raw)
	if err != nil {
		return // cannot happen: it was parsed when it was accepted
	}
	w := grammar.NewWalk(st.Progress, grammar.Rules{})
	// Take returns the reason why it rejects an event, or "" if it accepts the event.
	if w.Take(&e.Header) == "" {
		st.Progress = w.Progress
	}
	if st.Progress.Ended() {
		st.Ended = rec.Time
	}
}

// view returns a copy of the current run, with the fields that depend on events set back to the fold's offset.
func (f *runFold) view() *event.Run {
	past := *f.run
	st := &f.state
	p := st.Progress
	past.Tail, past.Open, past.Epoch = st.Tail, p.Spans, st.Epoch
	past.UpdatedAt = max(st.Updated, past.StartedAt)
	past.Status = event.StatusRunning
	if p.Ended() {
		past.Status, past.EndedAt = f.run.Status, st.Ended
	}
	v := past.View()
	v.Wait = nil // it is known only for the present
	return v
}

// AppendJSON appends the run's JSON.
func (f *runFold) AppendJSON(dst []byte) []byte {
	b, err := json.Marshal(f.view())
	if err != nil {
		return append(dst, "null"...)
	}
	return append(dst, b...)
}

// Size returns an estimate of the state's size.
func (f *runFold) Size() int { return 128 + 64*len(f.state.Progress.Spans) }

// MarshalBinary encodes the state for a checkpoint.
func (f *runFold) MarshalBinary() ([]byte, error) {
	f.state.Version = runFoldVersion
	return json.Marshal(f.state)
}

// UnmarshalBinary decodes a state that MarshalBinary encoded.
func (f *runFold) UnmarshalBinary(b []byte) error {
	if err := json.Unmarshal(b, &f.state); err != nil {
		return err
	}
	if f.state.Version != runFoldVersion {
		return fmt.Errorf("run fold version %d", f.state.Version)
	}
	return nil
}
