package read

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A run that has ended with interrupts has the status "waiting". Readers also see how many of its interrupts are still pending.

// showPending sets PendingInterrupts of the runs that have ended with interrupts. The caller must not hold the lock.
func showPending(s *state.State, runs []event.Run) error {
	threads := make(map[event.ThreadID]pendingCounts)
	for i := range runs {
		v := &runs[i]
		if v.Status == event.StatusWaiting && threads[v.ThreadID] == nil {
			err := s.Lookup(func() error {
				head, err := s.FindThread(v.ThreadID)
				if err != nil {
					return err
				}
				all, err := s.LoadInterrupts(&head, v.ThreadID)
				threads[v.ThreadID] = countPending(all, s.ClockLocked().TimeOfDay())
				return err
			})
			if err != nil {
				return err
			}
		}
		threads[v.ThreadID].show(v)
	}
	return nil
}

// pendingCounts has the number of pending interrupts of each run of a thread.
type pendingCounts map[event.RunID]int

func countPending(all map[stored.Fingerprint]*stored.Interrupt, now event.Time) pendingCounts {
	counts := make(pendingCounts)
	for _, i := range all {
		if state.StatusAt(i, now) == event.InterruptPending {
			counts[i.RaisingRun]++
		}
	}
	return counts
}

// show sets PendingInterrupts of a run that has ended with interrupts.
func (c pendingCounts) show(v *event.Run) {
	if v.Status == event.StatusWaiting {
		v.PendingInterrupts = new(c[v.RunID])
	}
}
