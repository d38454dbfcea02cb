package schedules

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/raftlog"
)

// API serves the schedules. All fields are required. A read includes every change that was acknowledged before it.
type API struct {
	Reader Reader
	State  *replica.State
	Log    replica.Log
	Folds  *flow.Folds
}

// Reader has the schedules of a node's own state. fsm.Machine implements it. All methods can be called from any goroutine.
type Reader interface {
	// Schedule returns a schedule, or event.ErrScheduleNotFound.
	Schedule(id event.ScheduleID) (event.Schedule, error)
	// Schedules returns at most limit schedules whose ids begin with prefix, come after cursor, and are accepted by visible.
	Schedules(prefix, cursor string, limit int, visible func(id string) bool) event.SchedulePage
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodGet, "/v1/schedules", access.Some(event.MayRead), api.list)
	route(http.MethodGet, "/v1/schedules/:scheduleId", access.Some(event.MayRead), api.get)
	route(http.MethodPut, "/v1/schedules/:scheduleId", access.Some(event.MayWrite), api.put)
	// Anybody demands only a valid credential. The grants are checked with the command, because more than one verb allows it.
	route(http.MethodDelete, "/v1/schedules/:scheduleId", access.Anybody, api.remove)
}

func scheduleID(c *gin.Context) (event.ScheduleID, error) {
	id, err := request.PathID(c, "scheduleId")
	if err == nil && len(id) > event.MaxScheduleIDBytes {
		err = response.Invalid("path", "scheduleId", fmt.Sprintf("has %d bytes; at most %d are allowed", len(id), event.MaxScheduleIDBytes))
	}
	return event.ScheduleID(id), err
}

// list is GET /v1/schedules.
func (api *API) list(c *gin.Context) error {
	ctx, q := c.Request.Context(), request.NewQuery(c.Request)
	prefix, cursor, limit := q.Text("prefix"), q.Text("cursor"), q.Count("limit", event.MaxSchedulePage, 1, event.MaxSchedulePage)
	if q.Err != nil {
		return q.Err
	}
	prefix, visible, err := access.Of(ctx).List(prefix)
	if err != nil {
		return err
	}
	if visible == nil { // the caller may see no id with this prefix
		return response.Value(c, http.StatusOK, event.SchedulePage{Schedules: []event.Schedule{}})
	}
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	return api.Folds.Value(c, http.StatusOK, func(ctx context.Context) (any, error) {
		page, size := api.Reader.Schedules(prefix, cursor, limit, visible), 0
		for i := range page.Schedules {
			size += len(page.Schedules[i].Input) + len(page.Schedules[i].Metadata)
		}
		// Keep reserves the size of the page in the node's memory budget for responses.
		return page, memory.Keep(ctx, size)
	})
}

// get is GET /v1/schedules/{scheduleId}.
func (api *API) get(c *gin.Context) error {
	ctx := c.Request.Context()
	id, err := scheduleID(c)
	if err != nil {
		return err
	}
	if err := access.Of(ctx).ID(event.MayRead, string(id)); err != nil {
		return err
	}
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	s, err := api.Reader.Schedule(id)
	if err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, s)
}

// put is PUT /v1/schedules/{scheduleId}.
func (api *API) put(c *gin.Context) error {
	id, err := scheduleID(c)
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	cmd, err := parseSchedule(id, o)
	if err != nil {
		return err
	}
	access.Audited(c, string(id))
	res, err := api.Log.Write(c, cmd)
	if err != nil {
		return err
	}
	// The schedule is written. Wait until this node has applied it, so that the response can show it.
	if api.State.Reach(c.Request.Context(), res.Index) != nil {
		return raftlog.ErrOutcomeUnknown // Reach's own error would tell the client that nothing was written
	}
	s, err := api.Reader.Schedule(id)
	if err != nil { // another request has removed it at once
		s = event.Schedule{ID: id, SchedulePlan: cmd.Plan, Next: []event.Time{}}
	}
	if res.Created {
		return response.Value(c, http.StatusCreated, s)
	}
	return response.Value(c, http.StatusOK, s)
}

// remove is DELETE /v1/schedules/{scheduleId}. A schedule that does not exist is no error, so a client can repeat the request.
func (api *API) remove(c *gin.Context) error {
	id, err := scheduleID(c)
	if err != nil {
		return err
	}
	access.Audited(c, string(id))
	if _, err := api.Log.Write(c, command.DeleteSchedule{ID: id}); err != nil {
		return err
	}
	c.Status(http.StatusNoContent)
	return nil
}
