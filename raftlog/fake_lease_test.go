package raftlog

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A fakeState has no leases. Tests of leases use the real state machine.

func (s *fakeState) Leases() ([]command.LeaseView, []error)       { return nil, nil }
func (s *fakeState) OnLease(func(uint64, []command.LeaseView))    {}
func (s *fakeState) AfterLease(func(uint64, []command.LeaseView)) {}
func (s *fakeState) RunHead(context.Context, event.RunID) (event.Run, error) {
	return event.Run{}, event.ErrRunNotFound
}
func (s *fakeState) OverdueWakes() []command.ExpireWake            { return nil }
func (s *fakeState) DueSchedules(int) ([]command.Command, []error) { return nil, nil }
func (s *fakeState) Overdue(int) ([]command.Command, []error)      { return nil, nil }
func (s *fakeState) ClosingBytes(context.Context, event.RunID, event.Status) (uint64, error) {
	return 0, nil
}
