package event

// AgentSettings is what an operator has set for all runs of an agent. The zero value sets nothing. Its JSON is part of the API.
type AgentSettings struct {
	// Paused says that no host gets the agent's runs. Runs that have a host go on. The pause also stops the takeover window of
	// the others, which is the time after which the cluster ends a run without a host.
	Paused bool `json:"paused,omitempty"`
	// Concurrency is the most runs on hosts, over all tenants. With 0 there is no limit.
	Concurrency int `json:"concurrency,omitempty"`
	// KeepWaiting lets the runs wait for a host without a time limit. It is [Job.KeepWaiting] for each run that claims can get.
	KeepWaiting bool `json:"keepWaiting,omitempty"`
}

// AgentStatus is an agent with its own settings, its hosts and its open runs. Its JSON is part of the API.
type AgentStatus struct {
	Agent AgentName `json:"agent"`
	AgentSettings
	Hosts int `json:"hosts"`
	// Running is the number of runs on hosts. Waiting counts the other open runs.
	Running int                `json:"running"`
	Waiting map[WaitReason]int `json:"waiting"`
	// OldestReadyMs is the longest time that a ready run has waited for a host, or 0.
	OldestReadyMs int64 `json:"oldestReadyMs"`
}

// AgentList has each agent with open runs, a live host or settings. Its JSON is part of the API.
type AgentList struct {
	// Paused is [command.Agents.Paused].
	Paused bool          `json:"paused"`
	Agents []AgentStatus `json:"agents"`
}

// AgentPatch changes the settings that are not nil. A zero removes a setting.
type AgentPatch struct {
	Paused      *bool
	Concurrency *int
	KeepWaiting *bool
}

// Patched returns the settings after a change.
func (s AgentSettings) Patched(p AgentPatch) AgentSettings {
	if p.Paused != nil {
		s.Paused = *p.Paused
	}
	if p.Concurrency != nil {
		s.Concurrency = *p.Concurrency
	}
	if p.KeepWaiting != nil {
		s.KeepWaiting = *p.KeepWaiting
	}
	return s
}
