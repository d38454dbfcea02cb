package claims

import (
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/request"
)

// maxMessageBytes is the length of the longest message that a host can send. The cluster keeps its beginning.
const maxMessageBytes = 1 << 20

// giveBack is POST /v1/runs/{runId}/give-back. A host returns a run that has diverged: the host's code does not call the steps
// that the run has stored, for example after a deploy. The field message says why. The field instance is the id that the host
// also sends with its claims, and these do not get the run again.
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
	if message == "" {
		o.Fail("message", "is missing")
	}
	if o.Err != nil {
		return o.Err
	}
	message = strings.ToValidUTF8(message[:min(len(message), command.MaxDivergenceBytes)], "")
	if _, err := api.Log.Write(c, command.GiveBack{Run: id, Epoch: epoch, Instance: command.InstanceOf(instance), Message: message}); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
