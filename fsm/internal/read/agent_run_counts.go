package read

import "github.com/runlog/runlog/event"

// RunsByAgent counts the running and the waiting runs of each agent that has open runs.
func (rd *RunReader) RunsByAgent() (all map[event.AgentName]*event.AgentStatus, err error) {
	err = rd.state.Lookup(func() error {
		all = rd.state.OpenRuns.ByAgent(rd.state.Agents.Load())
		return nil
	})
	return all, err
}
