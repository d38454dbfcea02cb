package agents

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// API changes the settings of agents. All fields are required.
type API struct {
	Reader Reader
	State  *replica.State
	Log    replica.Log
}

// Reader is the part of a node's own state that has the settings.
type Reader interface {
	// Agents returns the settings of all agents. The result is never nil.
	Agents() *command.Agents
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	operate := access.Whole(event.MayOperate)
	route(http.MethodPatch, "/v1/agents", operate, api.pauseAll)
	// The empty name stands for the runs without an agent's name.
	route(http.MethodPatch, "/v1/agents/", operate, func(c *gin.Context) error { return api.set(c, "") })
	route(http.MethodPatch, "/v1/agents/:name", operate, func(c *gin.Context) error {
		name, err := request.PathID(c, "name")
		if err != nil {
			return err
		}
		return api.set(c, event.AgentName(name))
	})
}

// pauseAll is PATCH /v1/agents.
func (api *API) pauseAll(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	if !o.Sent("paused") {
		o.Fail("paused", "is missing")
	}
	paused := o.Flag("paused", false)
	if o.Err != nil {
		return o.Err
	}
	access.Audited(c, "") // the audit log records the request, even if it succeeds
	if _, err := api.Log.Write(c, command.PauseAgents{Paused: paused}); err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, struct {
		Paused bool `json:"paused"`
	}{paused})
}

// set is PATCH /v1/agents/{name}.
func (api *API) set(c *gin.Context, name event.AgentName) error {
	patch, err := readPatch(c)
	if err != nil {
		return err
	}
	// The response has the other settings, too. They are read first, so that nothing can fail after the write.
	if err := api.State.Freshen(c.Request.Context()); err != nil {
		return err
	}
	before := api.Reader.Agents().Named[name]
	access.Audited(c, string(name))
	if _, err := api.Log.Write(c, command.SetAgent{Agent: name, AgentPatch: patch}); err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, struct {
		Agent event.AgentName `json:"agent"`
		event.AgentSettings
	}{name, before.Patched(patch)})
}

// readPatch reads the settings that a request changes. null removes one.
func readPatch(c *gin.Context) (p event.AgentPatch, err error) {
	o, err := request.ReadObject(c)
	if err != nil {
		return p, err
	}
	if o.Sent("paused") {
		p.Paused = new(o.Flag("paused", false))
	}
	if o.Sent("concurrency") {
		p.Concurrency = new(int(o.NumberOr("concurrency", 0, 1, event.MaxLimit)))
	}
	if o.Sent("keepWaiting") {
		p.KeepWaiting = new(o.Flag("keepWaiting", false))
	}
	return p, o.Err
}
