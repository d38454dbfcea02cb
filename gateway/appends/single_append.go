package appends

import (
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/internal/createhint"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// postEvents is POST /v1/runs/{runId}/events. This is the hot path of a node. The body becomes one batch.
func (api *API) postEvents(c *gin.Context) error {
	// This tells the connection that the response comes soon, so that it uses a cheaper way to notice a disconnect. The
	// returned function undoes that.
	defer request.RespondsSoon(c)()
	cmd := new(command.Append)
	if err := api.batchHeaders(c, &cmd.Batch); err != nil {
		return err
	}
	buf, err := request.ReadEvents(c)
	if err != nil {
		return err
	}
	if err := api.parseEvents(&cmd.Batch, buf.In); err != nil {
		buf.Free()
		return err
	}
	res, err := api.Log.Propose(c.Request.Context(), cmd)
	if err != nil {
		return err // the proposal can still refer to the events in buf, so buf is not freed
	}
	defer buf.Free()
	replica.SetToken(c, res.Index) // with this header, the client can read its own write on any node
	api.State.NameLeader(c)
	if res.Refusal != nil {
		return createhint.HowToCreate(res.Refusal, createhint.CreateRun) // adds advice if the run does not exist
	}
	buf.Out = appendResultFields(append(buf.Out, '{'), &res.Appended, api.Leases.RenewedBy(&cmd.Batch, &res.Appended))
	buf.Out = append(buf.Out, '}')
	return response.JSON(c, http.StatusOK, buf.Out)
}

// batchHeaders reads the fields of a batch that come from the path and the headers.
func (api *API) batchHeaders(c *gin.Context, b *event.Batch) error {
	var err error
	if b.Run, err = request.RunID(c); err != nil {
		return err
	}
	h := c.Request.Header
	epoch, err := request.NumberHeader(h, "Run-Epoch")
	if err != nil {
		return err
	}
	expect, err := request.NumberHeader(h, "Expected-Offset")
	if err != nil {
		return err
	}
	b.Epoch, b.Expect = (*event.Epoch)(epoch), (*event.Offset)(expect)
	b.Producer, err = request.Producer(h)
	return err
}

// appendResultFields appends the JSON fields of the response to an accepted append. expiresInMs is the remaining time of the
// lease, or -1 if it is not known.
func appendResultFields(dst []byte, a *command.Appended, expiresInMs int64) []byte {
	dst = append(dst, `"firstOffset":`...)
	dst = response.AppendOffset(dst, a.FirstOffset)
	dst = append(dst, `,"tail":`...)
	dst = response.AppendOffset(dst, a.Tail)
	if a.Duplicate {
		dst = append(dst, `,"duplicate":true`...)
	} else {
		dst = append(dst, `,"duplicate":false`...)
	}
	if a.Forgotten { // the duplicate is so old that its offsets are no longer known
		dst = append(dst, `,"forgotten":true`...)
	}
	if a.CancelRequested {
		dst = append(dst, `,"cancelRequested":true`...)
	}
	if expiresInMs >= 0 {
		dst = append(dst, `,"expiresInMs":`...)
		dst = strconv.AppendInt(dst, expiresInMs, 10)
	}
	return dst
}
