package state

import "github.com/runlog/runlog/event"

// The runs of a paused agent get no host. A run does not store that, so the API adds it to the run's view.

// ShowPause corrects the view of a run that seems ready, if its agent is paused. v can be nil.
func ShowPause(s *State, v *event.Run) {
	if v != nil && v.Wait != nil && v.Wait.For == event.WaitHost && s.Agents.Load().Of(v.Agent).Paused {
		v.Wait.For = event.WaitPause
	}
}
