package waits

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/internal/rawjson"
)

// wait is POST /v1/runs/{runId}/wait. The run waits for a time (until), for a message in its inbox, or for the end of a child
// (calls). Without waitMs, the host gives up its lease, and the run becomes ready again when one of these happens. With
// waitMs, the host keeps the run, and the request is a long poll.
func (api *API) wait(c *gin.Context) error {
	h, err := hostOf(c)
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	until, message, keys := o.Time("until", api.State.Runs.Clock().Now), o.Flag("message", false), callKeysOf(o)
	waitMs := o.Number("waitMs", 0, request.MaxWaitMs)
	switch {
	case until != 0 && waitMs != nil:
		o.Fail("until", "cannot be used with waitMs, because a host that keeps the run has its own timer")
	case until == 0 && !message && len(keys) == 0:
		o.Fail("until", "is missing, and the run waits neither for a message nor for calls")
	}
	if o.Err != nil {
		return o.Err
	}
	if waitMs != nil {
		return api.poll(c, h, message, keys, time.Duration(*waitMs)*time.Millisecond)
	}
	cmd := &command.ReleaseToWait{Run: h.run, Epoch: h.epoch, Until: until, Message: message}
	for _, key := range keys {
		cmd.Calls = append(cmd.Calls, childrun.CallOf(key))
	}
	if _, err := api.Log.Write(c, cmd); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

// callKeysOf reads the field calls. A call starts a child run, and its key is the name that the host has given to it.
func callKeysOf(o *request.Object) (keys []string) {
	for _, key := range gjson.ParseBytes(o.Raw("calls", gjson.Result.IsArray, "an array of keys")).Array() {
		if key.Type != gjson.String {
			o.Fail("calls", "must be an array of keys")
		}
		keys = append(keys, key.Str)
	}
	if len(keys) > childrun.MaxOpenCalls {
		o.Fail("calls", "must have at most "+strconv.Itoa(childrun.MaxOpenCalls)+" keys")
	}
	return keys
}

// poll responds when the run has a message, or when one of the calls has ended.
func (api *API) poll(c *gin.Context, h host, message bool, keys []string, wait time.Duration) error {
	ctx := c.Request.Context()
	run, err := api.freshHeldRun(ctx, h)
	if err == nil && len(keys) > 0 {
		err = mayCall(ctx, &run) // children belong to the thread, so the host must be allowed to write to that
	}
	if err != nil {
		return err
	}
	watch := api.Waits.WatchWaits(run.ThreadID)
	defer watch.Close()
	var inbox []reads.InboxRun
	var ended []string
	err = api.Live.Poll(c, watch, wait, func() (bool, error) {
		_, err := api.heldRun(ctx, h)
		if err == nil && message {
			inbox, err = api.inbox(ctx, h.run)
		}
		if err == nil {
			ended, err = api.endedCallKeys(ctx, run.ThreadID, keys)
		}
		return len(inbox) > 0 || len(ended) > 0, err
	})
	if err != nil {
		return err
	}
	return api.respond(c, func(ctx context.Context) ([]byte, error) {
		// describe reads the state of the calls again, so onlyEnded checks once more that they have ended.
		calls, err := api.describe(ctx, run.ThreadID, ended)
		if err != nil {
			return nil, err
		}
		return rawjson.Marshal(struct {
			Message bool         `json:"message"`
			Calls   []event.Call `json:"calls"`
		}{len(inbox) > 0, onlyEnded(calls)})
	})
}

// setSlot is DELETE and POST /v1/runs/{runId}/place. A held run gives up its place, which is its concurrency slot, or takes
// it again.
func (api *API) setSlot(c *gin.Context) error {
	h, err := hostOf(c)
	if err != nil {
		return err
	}
	res, err := api.Log.Write(c, command.SetSlot{Run: h.run, Epoch: h.epoch, Yield: c.Request.Method == http.MethodDelete})
	if err != nil {
		return err
	}
	// The run wants its slot back, but must still wait for one. The host gets 409, and keeps its lease.
	if wait := res.Run.Wait; wait != nil && res.Run.Lease.State == event.LeaseStateHeld {
		return &event.NotReady{Wait: wait, Agent: res.Run.Agent}
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
