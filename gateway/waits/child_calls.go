package waits

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/internal/rawjson"
)

// A run calls another agent by creating a child run, and waits for the child's result. The id of the child follows from the
// key of the call, so a replay finds the same child. This file creates the children, and reports their states.

// creationsAtOnce is how many children one request proposes at the same time, so that they share log entries.
const creationsAtOnce = 64

// maxValuesBytes limits the results in one response. Once they have this size, the response shows further calls as not
// ended, and the host gets their results with its next request.
const maxValuesBytes = 4 << 20

// callRequest is one call in a request.
type callRequest struct {
	key     string
	start   runs.Start
	child   event.CreateRun
	refused error // why there is no child
}

// call is POST /v1/runs/{runId}/calls. It creates the children that do not exist, and responds with the state of all.
func (api *API) call(c *gin.Context) error {
	// writer names the calling run, and the epoch under which the host claims to hold it.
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
	caller, err := api.freshHeldRun(ctx, writer)
	if err == nil {
		err = mayCall(ctx, &caller)
	}
	if err != nil {
		return err
	}
	wanted, err := parseCalls(c, body.In, &caller)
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

// states returns the state of each call of a request. Nobody waits for a deferred child, so its state is left out.
func (api *API) states(ctx context.Context, wanted []callRequest) ([]event.Call, error) {
	calls, size := make([]event.Call, len(wanted)), 0
	for i := range wanted {
		c, w := &calls[i], &wanted[i]
		*c = event.Call{Key: w.key, RunID: w.child.Run, ThreadID: w.child.Thread}
		switch {
		case w.refused != nil:
			c.Ended, c.Error = true, "the child was not created: "+w.refused.Error()
			c.Cause = refusalCause(c.Error)
		// DeferOn is 0 for an ordinary child. A deferred child starts only after the end of its caller.
		case w.child.DeferOn == 0:
			if err := api.addState(ctx, c, &size); err != nil {
				return nil, err
			}
		}
	}
	return calls, nil
}

// refusalCause returns the cause of a call that runlog has rejected, as the JSON of an error. The message is there twice,
// because hosts pass the field "refusal" on to the readers of each run that fails because of this call.
func refusalCause(message string) []byte {
	return fmt.Appendf(nil, `{"name":"Error","message":%s,"refusal":%[1]s}`, response.AppendString(nil, message))
}

// parseCalls reads the request. A fault in one call is that call's result, because the others belong to other steps.
func parseCalls(c *gin.Context, body []byte, caller *event.Run) ([]callRequest, error) {
	o, err := request.ParseBody(c, body)
	if err != nil {
		return nil, err
	}
	list := gjson.ParseBytes(o.Raw("calls", gjson.Result.IsArray, "an array of calls")).Array()
	o.OnlyKnown()
	if len(list) == 0 || len(list) > event.MaxCallsAtOnce {
		o.Fail("calls", "must have 1 to "+strconv.Itoa(event.MaxCallsAtOnce)+" calls")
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
	c.child.Agent, c.child.Limit, c.child.TimeoutMs, c.child.DeferOn = event.AgentName(o.ID("agent")), runs.LimitOf(o), runs.TimeoutOf(o), deferOf(o)
	// An ordinary child inherits the takeover window of its caller.
	if window := caller.TakeoverMs; window != nil && *window > 0 && c.child.DeferOn == 0 {
		c.child.TakeoverMs = window
	}
	// A deferred child cannot have metadata, because a retry of its caller copies the child without it. One field is an exception:
	// if the input is a typed object, JSON loses which of its fields were not set, so the client package lists them under
	// [event.UnsetKey]. That field moves into the child's RUN_STARTED, which the copy keeps.
	if c.child.Metadata = o.Raw("metadata", gjson.Result.IsObject, "an object"); c.child.Metadata != nil && c.child.DeferOn != 0 {
		given := gjson.ParseBytes(c.child.Metadata).Map()
		if unset, ok := given[event.UnsetKey]; ok && len(given) == 1 {
			c.start.Unset, c.child.Metadata = []byte(unset.Raw), nil
		} else {
			o.Fail("metadata", "cannot be used with defer, because a retry copies a deferred child without it; use input")
		}
	}
	c.setThread(event.CallOf(c.key).Thread(caller.ThreadID))
	o.Only([]string{"key", "input", "agent", "limit", "timeoutMs", "metadata", "defer"})
	if o.Err != nil {
		c.refused = o.Err
	}
	return c
}

// childOf returns what all children of a run have in common. With CallerEpoch, Apply refuses a host that has lost the caller.
func childOf(caller *event.Run) event.CreateRun {
	return event.CreateRun{Grammar: event.GrammarStrict, Caller: caller.RunID, CallerEpoch: caller.Epoch, RetainMs: caller.RetainMs}
}

// setThread gives the child its thread, and all that follows from it: its id, its key and its RUN_STARTED.
func (c *callRequest) setThread(thread event.ThreadID) {
	c.child.Run, c.child.Thread, c.child.Key = event.RunID(thread), thread, event.HashKey("call", string(thread))
	if len(thread) <= event.MaxIDBytes {
		c.child.Started, c.refused = c.start.Event(&c.child)
		return
	}
	c.refused = fmt.Errorf("calls are nested too deeply, or the id of the first thread is too long: each call adds %d bytes to that id, and %d are allowed",
		len(thread)-len(event.CallerThread(thread)), event.MaxIDBytes)
}

// create creates the children that do not exist, and waits until this node has them.
func (api *API) create(ctx context.Context, caller *event.Run, calls []callRequest) error {
	var creations errgroup.Group
	creations.SetLimit(creationsAtOnce)
	// indexes has the log index of each call's command, or 0 without one. retried is used only if the caller is a retry.
	indexes, retried := make([]uint64, len(calls)), api.retriedCaller(ctx, caller)
	for i := range calls {
		c := &calls[i]
		if c.child.DeferOn != 0 {
			if c.refused == nil {
				creations.Go(func() (err error) { indexes[i], err = api.createDeferred(ctx, caller, c); return err })
			}
			continue
		}
		// The child can exist already, if the host repeats its request or replays the run. Called then returns an id. The call
		// gets that child's state, even if parseCall has found an invalid field in this request.
		if id, ended, err := api.Waits.Called(ctx, c.child.Thread); id != "" && err == nil {
			c.refused = nil
			// The caller is the retry of a failed run, and finds an ended child. If that child had failed, it is retried, too.
			if ended && caller.RetryOf != "" {
				creations.Go(func() (err error) { indexes[i], err = retried.retryChild(ctx, c.key, id); return err })
			}
			continue
		}
		if c.refused == nil {
			creations.Go(func() (err error) { indexes[i], err = api.createChild(ctx, c); return err })
		}
	}
	if err := creations.Wait(); err != nil {
		return err
	}
	// Wait until this node has applied the last of the commands.
	return api.State.Reach(ctx, slices.Max(indexes))
}

// createChild proposes a child, and returns the index of that command. A refusal that concerns only this call becomes its result.
func (api *API) createChild(ctx context.Context, c *callRequest) (index uint64, err error) {
	res, err := api.Log.Submit(ctx, c.child)
	// Success, a failure of the log, and the loss of the caller's run concern the whole request.
	if res.Refusal == nil || errors.Is(err, event.ErrFenced) || errors.Is(err, event.ErrRunEnded) {
		return res.Index, err
	}
	// A child that was deleted is no fault of the call. addState reports it.
	if !errors.Is(err, event.ErrRunDeleted) {
		c.refused = err
	}
	return res.Index, nil
}

// endedCallKeys returns the keys of those calls from a thread that have ended.
func (api *API) endedCallKeys(ctx context.Context, caller event.ThreadID, keys []string) (ended []string, err error) {
	for _, key := range keys {
		switch _, over, err := api.Waits.Called(ctx, event.CallOf(key).Thread(caller)); {
		case err != nil:
			return nil, err
		case over:
			ended = append(ended, key)
		}
	}
	return ended, nil
}

// describe returns the state of calls from a thread.
func (api *API) describe(ctx context.Context, caller event.ThreadID, keys []string) ([]event.Call, error) {
	calls, size := make([]event.Call, len(keys)), 0
	for i, key := range keys {
		calls[i] = event.Call{Key: key, ThreadID: event.CallOf(key).Thread(caller)}
		if err := api.addState(ctx, &calls[i], &size); err != nil {
			return nil, err
		}
	}
	return calls, nil
}

// addState completes a call that has its thread. size counts the bytes of the outcomes in one response.
func (api *API) addState(ctx context.Context, c *event.Call, size *int) error {
	id, ended, err := api.Waits.Called(ctx, c.ThreadID)
	c.RunID = id
	switch {
	case err != nil:
	case id == "":
		c.RunID, c.Ended, c.Error = event.RunID(c.ThreadID), true, "the child was deleted, or never created"
	case ended && *size < maxValuesBytes:
		err = api.addOutcome(ctx, c)
		*size += len(c.Value) + len(c.Unset) + len(c.Error) + len(c.Cause)
	}
	if errors.Is(err, event.ErrRunDeleted) { // the next request shows a child that was deleted just now
		return nil
	}
	return err
}

// addOutcome copies the result or the failure of the ended run c.RunID into the call. That run is the child, or a later run that
// has continued the child's work.
func (api *API) addOutcome(ctx context.Context, c *event.Call) error {
	run, err := api.Runs.Run(ctx, c.RunID)
	if err != nil {
		return err
	}
	// The host of a child stores the returned value, or the cause of the failure, in its last step record.
	var record []byte
	if run.Status == event.StatusCompleted || run.Status == event.StatusFailed {
		if record, err = api.lastRecord(ctx, &run); err != nil {
			return err
		}
	}
	c.Ended, c.EndedAt = true, callEnd(&run)
	switch {
	case run.StoppedBy == event.StopTimeout:
		timedOut(c, "the child has timed out", event.CodeStepTimeout)
	case run.StoppedBy == event.StopExpiry:
		timedOut(c, "a question of the child has expired", event.CodeQuestionExpired)
	case run.Error != nil:
		c.Error, c.Code, c.Cause = "the child has failed: "+run.Error.Message, run.Error.Code, event.CauseOfFailure(record)
	case run.Status != event.StatusCompleted:
		c.Error = "the child was cancelled"
	default:
		// If the result is a typed object, Unset lists its fields that were not set. JSON alone would lose that.
		c.Unset = event.UnsetOfResult(record)
		// Use the value that the agent has returned, or else the result in RUN_FINISHED, or else null.
		if c.Value = event.Returned(record); c.Value == nil {
			c.Value = run.Result
		}
		if c.Value == nil {
			c.Value = []byte("null")
		}
	}
	return nil
}

// timedOut gives a call the error and the cause that a step has after its timeout.
func timedOut(c *event.Call, message, code string) {
	c.Error, c.Code = message, code
	c.Cause = fmt.Appendf(nil, `{"name":"TimeoutError","message":%q,"code":%q}`, message, code)
}

// callEnd returns when a run has ended its call. A child with the status "waiting" has stopped at an interrupt, and its call goes
// on until the cluster closes that interrupt. The cluster then sets UpdatedAt.
//
// The state has no other record of that time. So a later patch of such a child moves the end. If the patch comes after the caller's
// retry was created and before that retry repeats the call, the retry keeps the failure.
func callEnd(run *event.Run) event.Time {
	if run.Status == event.StatusWaiting {
		return run.UpdatedAt
	}
	return *run.EndedAt
}

// lastRecord returns the step record directly before the terminal event of a run, or nil.
func (api *API) lastRecord(ctx context.Context, run *event.Run) ([]byte, error) {
	// The two limits are one record and one byte. The first record is returned whole, even if it is larger.
	last, err := api.Runs.StepRecords(ctx, run.RunID, *run.TerminalOffset-1, 1, 1)
	if err != nil || len(last.Records) == 0 {
		return nil, err
	}
	return last.Records[0].Raw, nil
}

func onlyEnded(calls []event.Call) []event.Call {
	return slices.DeleteFunc(calls, func(c event.Call) bool { return !c.Ended })
}
