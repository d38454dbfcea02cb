package state

import (
	"errors"
	"time"

	"github.com/runlog/runlog/fsm/stored"
)

// A node that cannot read or write its state must apply no further entry. This file stops the machine.

// StopIfDamaged stops the machine if err says that the stored state is damaged. It returns err.
func (s *State) StopIfDamaged(err error) error {
	if errors.Is(err, stored.ErrDamaged) {
		s.Fatal(err)
	}
	return err
}

// Fatal stops the machine: it accepts no more entries, and its owner is notified once. It can be called with or without
// Mu held. Therefore it uses its own goroutines, which end with the process.
func (s *State) Fatal(err error) {
	s.fatalOnce.Do(func() {
		stopped := make(chan struct{})
		go func() {
			s.Mu.Lock()
			s.StopLocked(err)
			s.Mu.Unlock()
			close(stopped)
		}()
		go func() {
			select {
			case <-stopped:
			case <-time.After(stopTime):
			}
			s.onFatal(err)
		}()
	})
}

// stopTime is how long Fatal waits for Mu before it notifies the owner anyway. The holder of Mu may be waiting for the
// hanging disk, because Badger starts no transaction while another one is being committed.
const stopTime = time.Second

// StopLocked makes the machine reject all further entries. The caller must hold Mu exclusively.
func (s *State) StopLocked(err error) {
	if s.Stopped == nil {
		s.Stopped = err
	}
	s.Changed.Broadcast()
}
