package fsm

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// RunsByAgent counts the running and the waiting runs of each agent that has open runs.
func (rd *RunReader) RunsByAgent() (all map[event.AgentName]*event.AgentStatus, err error) {
	err = rd.state.look(func() error {
		all = rd.state.openRuns.ByAgent(rd.state.agents.Load())
		return nil
	})
	return all, err
}

// waitOf returns what a run waits for, or "" if it has a host or has ended. The caller must not hold the lock.
func (s *state) waitOf(sid stored.StreamID) event.WaitReason {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.openRuns.BySID[sid]; e != nil {
		return s.openRuns.Waits(s.agents.Load())(e)
	}
	return ""
}
