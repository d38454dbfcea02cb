package read

import (
	"context"

	"github.com/runlog/runlog/event"
)

// Reads that need only the stored heads of runs, and no events.

// RunHead is [RunReader.Run] without the values from the terminal event. It reads no event, so it never waits for the
// archive.
func (rd *RunReader) RunHead(_ context.Context, id event.RunID) (event.Run, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return event.Run{}, err
	}
	defer s.Close()
	return *viewOf(rd.state, s.Run), nil
}

// BeginsBranch reports whether it is certain that a run follows no other run.
func (rd *RunReader) BeginsBranch(_ context.Context, id event.RunID) (bool, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return false, err
	}
	defer s.Close()
	return s.Run.Parent == id || s.Run.Parent == "" && s.Run.Ordinal == 0, nil
}

// ThreadEnd returns the cursor from which a reader follows a thread's new events, as [ThreadReader.Thread] does. It reads no
// event, so it never waits for the archive.
func (rd *ThreadReader) ThreadEnd(_ context.Context, id event.ThreadID) (event.ThreadCursor, error) {
	t, err := NewThreadSnapshot(rd.state, id)
	if err != nil {
		return event.ThreadCursor{}, rd.state.StopIfDamaged(err)
	}
	defer t.Close()
	end, err := t.cursor()
	return end, rd.state.StopIfDamaged(err)
}
