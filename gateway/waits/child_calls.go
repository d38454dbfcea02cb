package waits

import (
	"context"
	"fmt"
	"strconv"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/internal/rawjson"
)

// A run calls another agent by creating a child run, and waits for the child's result. Its host posts, for example:
//
//	{"calls":[{"key":"k1","agent":"search","input":{"query":"rain"}}]}
//
// The id of the child follows from the key, so a replay finds the same child. With the field "defer", the child starts only after
// the end of its caller. This file reads the request. create_children.go and child_results.go do the rest,
// or defer_and_append.go if the request also has events.

// callRequest is one call in a request.
type callRequest struct {
	key     string
	start   runs.Start
	child   command.CreateRun
	refused error // why there is no child
}

// call is POST /v1/runs/{runId}/calls. It creates the children that do not exist, and responds with the state of all.
func (api *API) call(c *gin.Context) error {
	// The request names the calling run, and the epoch of the host's lease on it.
	writer, err := hostOf(c)
	if err != nil {
		return err
	}
	ctx := c.Request.Context()
	body, err := request.ReadEvents(c)
	if err != nil {
		return err
	}
	defer body.Free()
	o, err := request.ParseBody(c, body.In)
	if err != nil {
		return err
	}
	if events := o.Raw("events", gjson.Result.IsArray, "an array of step records"); events != nil {
		return api.deferAndAppend(c, writer, o, events)
	}
	caller, err := api.freshHeldRun(ctx, writer)
	if err != nil {
		return err
	}
	wanted, err := parseCalls(ctx, o, &caller)
	if err == nil {
		err = api.create(ctx, &caller, wanted)
	}
	if err != nil {
		return err
	}
	return api.respond(c, func(ctx context.Context) ([]byte, error) {
		calls, err := api.states(ctx, wanted)
		if err != nil {
			return nil, err
		}
		return rawjson.Marshal(struct {
			Calls []event.Call `json:"calls"`
		}{calls})
	})
}

// mayCall rejects a host that may write only its own run. Children and their results belong to the thread.
func mayCall(ctx context.Context, caller *event.Run) error {
	return access.Of(ctx).Thread(event.MayWrite, caller.ThreadID)
}

// parseCalls reads the request. A fault in one call is that call's result, because the others belong to other steps.
func parseCalls(ctx context.Context, o *request.Object, caller *event.Run) ([]callRequest, error) {
	if err := mayCall(ctx, caller); err != nil {
		return nil, err
	}
	list := gjson.ParseBytes(o.Raw("calls", gjson.Result.IsArray, "an array of calls")).Array()
	if len(list) == 0 || len(list) > childrun.MaxCallsAtOnce {
		o.Fail("calls", "must have 1 to "+strconv.Itoa(childrun.MaxCallsAtOnce)+" calls")
	}
	var calls []callRequest
	for i := 0; i < len(list) && o.Err == nil; i++ {
		one, err := request.ParseObject([]byte(list[i].Raw))
		if key := list[i].Get("key"); err != nil || key.Type != gjson.String || event.CheckID("key", key.Str) != nil {
			o.Fail("calls", "must have objects with a key, which has the form of an id")
			break
		}
		calls = append(calls, parseCall(one, caller))
	}
	return calls, o.Err
}

// parseCall reads one call, and builds the command that creates its child. An invalid field sets c.refused.
func parseCall(o *request.Object, caller *event.Run) callRequest {
	c := callRequest{key: o.Required("key"), child: childOf(caller)}
	c.start.Input = o.Raw("input", gjson.Result.IsObject, "an object")
	c.child.Agent = event.AgentName(o.ID("agent"))
	c.child.Limit = runs.LimitOf(o)
	c.child.TimeoutMs = runs.TimeoutOf(o)
	c.child.DeferOn = deferOf(o)
	// An ordinary child inherits the takeover window of its caller.
	if window := caller.TakeoverMs; window != nil && *window > 0 && !c.isDeferred() {
		c.child.TakeoverMs = window
	}
	c.child.Metadata = o.Raw("metadata", gjson.Result.IsObject, "an object")
	if c.child.Metadata != nil && c.isDeferred() {
		c.removeMetadata(o)
	}
	c.setThread(childrun.CallOf(c.key).Thread(caller.ThreadID))
	o.Only([]string{"key", "input", "agent", "limit", "timeoutMs", "metadata", "defer"})
	if o.Err != nil {
		c.refused = o.Err
	}
	return c
}

func (c *callRequest) isDeferred() bool { return c.child.DeferOn != 0 }

// removeMetadata is for a deferred child, which cannot have metadata: a retry of its caller copies the child without it. The one
// allowed field is [childrun.UnsetKey], in which the client package lists the fields of a typed input that were not set. It moves
// into the child's RUN_STARTED, which the copy keeps. Other metadata makes the call invalid.
func (c *callRequest) removeMetadata(o *request.Object) {
	given := gjson.ParseBytes(c.child.Metadata).Map()
	if unset, ok := given[childrun.UnsetKey]; ok && len(given) == 1 {
		c.start.Unset, c.child.Metadata = []byte(unset.Raw), nil
	} else {
		o.Fail("metadata", "cannot be used with defer, because a retry copies a deferred child without it; use input")
	}
}

// childOf returns what all children of a run have in common. With CallerEpoch, Apply refuses a host that has lost the caller.
func childOf(caller *event.Run) command.CreateRun {
	return command.CreateRun{Grammar: event.GrammarStrict, Caller: caller.RunID, CallerEpoch: caller.Epoch, RetainMs: caller.RetainMs}
}

// setThread gives the child its thread, and all that follows from it: its id, its key and its RUN_STARTED.
func (c *callRequest) setThread(thread event.ThreadID) {
	c.child.Run, c.child.Thread, c.child.Key = event.RunID(thread), thread, command.HashKey("call", string(thread))
	if len(thread) <= event.MaxIDBytes {
		if c.child.Started, c.refused = c.start.Event(&c.child); c.refused == nil {
			c.child.Started.FlagLostCalls(nil)
		}
		return
	}
	c.refused = fmt.Errorf("calls are nested too deeply, or the id of the first thread is too long: each call adds %d bytes to that id, and %d are allowed",
		len(thread)-len(childrun.CallerThread(thread)), event.MaxIDBytes)
}
