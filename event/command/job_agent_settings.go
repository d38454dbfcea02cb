package command

import "github.com/runlog/runlog/event"

// MaxAgents is the number of agents that can have settings.
const MaxAgents = 1000

// Agents has the replicated settings of all agents. A value is never changed, so it can be kept and read anywhere.
type Agents struct {
	// Paused pauses every agent. The cluster then also sends no webhook and fires no schedule.
	Paused bool
	// Named has the agents with settings. The runs without a name are the agent "".
	Named map[event.AgentName]event.AgentSettings
}

// Of returns the settings that are in force for an agent. a can be nil.
func (a *Agents) Of(name event.AgentName) event.AgentSettings {
	if a == nil {
		return event.AgentSettings{}
	}
	s := a.Named[name]
	s.Paused = s.Paused || a.Paused
	return s
}

// SetAgent changes the settings of one agent. Apply refuses it (TooLarge) if [MaxAgents] others have settings.
type SetAgent struct {
	Agent event.AgentName
	event.AgentPatch
}

// PauseAgents sets [Agents.Paused]. The pauses of single agents stay as they are.
type PauseAgents struct{ Paused bool }

// MaxAnnouncedAtResume limits the runs that the change feed reports as ready when a pause ends. Many more can have become ready.
const MaxAnnouncedAtResume = 100

// Kind returns the command's number.
func (SetAgent) Kind() Kind { return KindSetAgent }

// Kind returns the command's number.
func (PauseAgents) Kind() Kind { return KindPauseAgents }
