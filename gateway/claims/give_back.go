package claims

import (
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// maxMessageBytes is the length of the longest message that a host can send. The cluster keeps its beginning.
const maxMessageBytes = 1 << 20

// giveBack is POST /v1/runs/{runId}/give-back. A host returns a run whose replay has diverged, and says why.
func (api *API) giveBack(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	epoch, err := request.RequiredEpoch(c)
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	instance, message := o.Required("instance"), o.Text("message", maxMessageBytes)
	o.OnlyKnown()
	if message == "" {
		o.Fail("message", "is missing")
	}
	if o.Err != nil {
		return o.Err
	}
	message = strings.ToValidUTF8(message[:min(len(message), event.MaxDivergenceBytes)], "")
	if _, err := api.Log.Write(c, event.GiveBack{Run: id, Epoch: epoch, Instance: event.InstanceOf(instance), Message: message}); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
