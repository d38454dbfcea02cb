package admin

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// minMaxAgeMs is the shortest retention time. A smaller number is probably in another unit.
const minMaxAgeMs = 60_000

// minForgetAfterMs is the shortest time after which the cluster may forget a deleted run, so that its id can be used again. For
// 24 hours, a ticket (a short-lived credential) or a message of the change feed can still name the deleted run.
const minForgetAfterMs = 24*60*60*1000 + 1

// getRetention is GET /v1/cluster/retention. It returns the newest setting that was acknowledged before the
// request.
func (api *API) getRetention(c *gin.Context) error {
	if err := api.State.Freshen(c.Request.Context()); err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, api.Cluster.Retention())
}

// setRetention is PUT /v1/cluster/retention. Both limits are required, because a missing or misspelled one
// would be removed. forgetAfterMs is optional, and stays if it is missing.
func (api *API) setRetention(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	for _, name := range []string{"maxAgeMs", "maxRuns"} {
		if !o.Sent(name) {
			o.Fail(name, "is missing; null sets no limit")
		}
	}
	r := event.Retention{MaxAgeMs: o.Number("maxAgeMs", minMaxAgeMs, event.MaxRetainMs), MaxRuns: o.Number("maxRuns", 1, int64(request.MaxNumber))}
	r.ForgetAfterMs = o.Number("forgetAfterMs", minForgetAfterMs, event.MaxRetainMs)
	if o.Err != nil {
		return o.Err
	}
	if !o.Sent("forgetAfterMs") {
		if err := api.State.Freshen(c.Request.Context()); err != nil {
			return err
		}
		r.ForgetAfterMs = api.Cluster.Retention().ForgetAfterMs
	}
	// The audit log records this request also if it succeeds. It changes no object with an id.
	access.Audited(c, "")
	if _, err := api.Log.Write(c, command.SetRetention{Retention: r}); err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, r)
}
