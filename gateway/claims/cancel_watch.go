package claims

import (
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// cancelledRun is one run in the response of POST /v1/cancels.
type cancelledRun struct {
	RunID event.RunID `json:"runId"`
	Epoch event.Epoch `json:"epoch"`
}

// awaitCancels is POST /v1/cancels, a long poll. It tells a host at once when one of its runs is cancelled, also if the host
// neither appends nor renews. The field holder is the host's name in its leases. The field known lists the cancelled runs of
// which the host has learned already. They do not end the poll.
func (api *API) awaitCancels(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	holder, known := event.HolderID(o.Required("holder")), knownRuns(o)
	wait := time.Duration(o.NumberOr("waitMs", 0, 0, request.MaxWaitMs)) * time.Millisecond // default, minimum, maximum
	if o.Err != nil {
		return o.Err
	}
	body := struct {
		Runs []cancelledRun `json:"runs"`
	}{[]cancelledRun{}}
	ctx, watch := c.Request.Context(), api.Claims.WatchCancels(holder)
	defer watch.Close()
	err = api.Live.Poll(c, watch, wait, func() (bool, error) {
		runs, err := api.Claims.CancelledRuns(holder)
		if err == nil {
			runs, err = access.Of(ctx).Writable(ctx, runs)
		}
		for _, v := range runs {
			if !known[v.Run] {
				body.Runs = append(body.Runs, cancelledRun{v.Run, v.Epoch})
			}
		}
		return len(body.Runs) > 0, err
	})
	if err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, body)
}

func knownRuns(o *request.Object) map[event.RunID]bool {
	known := make(map[event.RunID]bool)
	for _, id := range gjson.ParseBytes(o.Raw("known", gjson.Result.IsArray, "an array of run ids")).Array() {
		if id.Type != gjson.String {
			o.Fail("known", "must be an array of run ids")
		}
		known[event.RunID(id.Str)] = true
	}
	return known
}
