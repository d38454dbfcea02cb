package threads

import (
	"encoding/json"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// patchThread is PATCH /v1/threads/{threadId}.
func (api *API) patchThread(c *gin.Context) error {
	id, err := threadID(c)
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	patch := o.Raw("metadata", gjson.Result.IsObject, "an object")
	if patch == nil {
		o.Fail("metadata", "must be an object")
	}
	if o.Err != nil {
		return o.Err
	}
	res, err := api.Log.Write(c, command.PatchThread{Thread: id, Patch: patch})
	if err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, struct {
		ThreadID event.ThreadID  `json:"threadId"`
		Metadata json.RawMessage `json:"metadata"`
	}{id, []byte(res.Metadata)})
}
