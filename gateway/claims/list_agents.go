package claims

import (
	"maps"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// listAgents is GET /v1/agents. For each agent, it lists the counts of its runs, its live hosts and its settings. Only the leader
// knows the hosts. The rest is from this node's state, after it has caught up.
func (api *API) listAgents(c *gin.Context) error {
	ctx := c.Request.Context()
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	// The leader knows each agent's live hosts, and how long its oldest ready run has waited.
	fromLeader, err := api.Claims.Service(ctx)
	if err != nil {
		return err
	}
	rows, err := api.Claims.RunsByAgent()
	if err != nil {
		return err
	}
	row := func(name event.AgentName) *event.AgentStatus {
		if rows[name] == nil {
			rows[name] = &event.AgentStatus{Agent: name, Waiting: map[event.WaitReason]int{}}
		}
		return rows[name]
	}
	for name, s := range fromLeader {
		row(name).Hosts, row(name).OldestReadyMs = s.Hosts, s.OldestReadyMs
	}
	settings := api.Claims.Agents()
	for name, s := range settings.Named {
		row(name).AgentSettings = s
	}
	list := event.AgentList{Paused: settings.Paused, Agents: make([]event.AgentStatus, 0, len(rows))}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		list.Agents = append(list.Agents, *rows[name])
	}
	response.NoCache(c.Writer.Header())
	return response.Value(c, http.StatusOK, &list)
}
