package read

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
)

// InterruptedRun returns the run that has raised an interrupt in a thread, or nil if there is none. It reads no events.
func (rd *ThreadReader) InterruptedRun(_ context.Context, thread event.ThreadID, interruptID string) (run *event.Run, err error) {
	s := rd.state
	err = s.Lookup(func() error {
		head, err := s.FindThread(thread)
		if err != nil {
			return err
		}
		interrupt, err := s.LoadInterrupt(&head, thread, interruptID)
		if interrupt == nil || err != nil {
			return err
		}
		r, err := s.RunOf(interrupt.RaisedBy)
		if err == nil {
			run = r.View()
		}
		return err
	})
	if errors.Is(err, event.ErrRunDeleted) {
		return nil, nil
	}
	return run, s.StopIfDamaged(err)
}
