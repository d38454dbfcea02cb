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
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/internal/rawjson"
)

// creationsAtOnce is how many children one request proposes at the same time, so that they share log entries.
const creationsAtOnce = 64

// maxValuesBytes is the size of results after which an answer shows further calls as not ended.
const maxValuesBytes = 4 << 20

// calling is one call in a request.
type calling struct {
	key     string
	child   event.CreateRun
	refused error // why there is no child
}

// call is POST /v1/runs/{runId}/calls. It creates the children that do not exist, and answers with the state of all.
func (api *API) call(c *gin.Context) error {
	h, err := hostOf(c)
	if err != nil {
		return err
	}
	ctx := c.Request.Context()
	b, err := request.ReadEvents(c)
	if err != nil {
		return err
	}
	defer b.Free()
	caller, err := api.fresh(ctx, h)
	if err != nil {
		return err
	}
	wanted, err := parseCalls(b.In, &caller)
	if err == nil {
		err = api.create(ctx, &caller, wanted)
	}
	if err != nil {
		return err
	}
	return api.answer(c, func(ctx context.Context) ([]byte, error) {
		keys := make([]string, len(wanted))
		for i := range wanted {
			keys[i] = wanted[i].key
		}
		calls, err := api.describe(ctx, caller.ThreadID, keys)
		if err != nil {
			return nil, err
		}
		for i := range wanted {
			if why := wanted[i].refused; why != nil {
				calls[i].Error = "the child was not created: " + why.Error()
			}
		}
		return rawjson.Marshal(struct {
			Calls []event.Call `json:"calls"`
		}{calls})
	})
}

// parseCalls reads the request. A fault in one call is that call's result, because the others belong to other steps.
func parseCalls(body []byte, caller *event.Run) ([]calling, error) {
	o, err := request.ParseObject(body)
	if err != nil {
		return nil, err
	}
	list := gjson.ParseBytes(o.Raw("calls", gjson.Result.IsArray, "an array of calls")).Array()
	if o.Only([]string{"calls"}); len(list) == 0 || len(list) > event.MaxCallsAtOnce {
		o.Fail("calls", "must have 1 to "+strconv.Itoa(event.MaxCallsAtOnce)+" calls")
	}
	var calls []calling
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

func parseCall(o *request.Object, caller *event.Run) calling {
	key := o.Required("key")
	thread := event.CallOf(key).Thread(caller.ThreadID)
	c := calling{key: key, child: event.CreateRun{
		Run: event.RunID(thread), Thread: thread, Grammar: event.GrammarStrict, Key: event.HashKey("call", string(thread)),
		Caller: caller.RunID, CallerEpoch: caller.Epoch, Agent: event.AgentName(o.ID("agent")), Limit: runs.LimitOf(o),
		RetainMs: caller.RetainMs,
	}}
	if window := caller.TakeoverMs; window != nil && *window > 0 {
		c.child.TakeoverMs = window
	}
	input := o.Raw("input", gjson.Result.IsObject, "an object")
	switch o.Only([]string{"key", "input", "agent", "limit"}); {
	case o.Err != nil:
		c.refused = o.Err
	case len(thread) > event.MaxIDBytes:
		c.refused = fmt.Errorf("the id of its thread would have %d bytes, and %d are allowed", len(thread), event.MaxIDBytes)
	default:
		c.child.Started, c.refused = runs.Started(&c.child, input)
	}
	return c
}

// create creates the children that do not exist, and waits until this node has them.
func (api *API) create(ctx context.Context, caller *event.Run, calls []calling) error {
	var creations errgroup.Group
	creations.SetLimit(creationsAtOnce)
	indexes, retried := make([]uint64, len(calls)), api.retriedCaller(ctx, caller)
	for i := range calls {
		c := &calls[i]
		if id, ended, err := api.Waits.Called(ctx, c.child.Thread); id != "" && err == nil {
			if c.refused = nil; ended && caller.RetryOf != "" { // an earlier host has made the call
				creations.Go(func() (err error) { indexes[i], err = retried.retryChild(ctx, c.key, id); return err })
			}
			continue
		}
		if c.refused != nil {
			continue
		}
		creations.Go(func() error {
			res, err := api.Log.Submit(ctx, c.child)
			indexes[i] = res.Index
			if res.Refusal == nil || errors.Is(err, event.ErrFenced) || errors.Is(err, event.ErrRunEnded) {
				return err
			}
			if !errors.Is(err, event.ErrRunDeleted) {
				c.refused = err
			}
			return nil
		})
	}
	if err := creations.Wait(); err != nil {
		return err
	}
	return api.State.Reach(ctx, slices.Max(indexes))
}

// endedOf returns the keys of those calls from a thread that have ended.
func (api *API) endedOf(ctx context.Context, caller event.ThreadID, keys []string) (ended []string, err error) {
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
		c := &calls[i]
		c.Key, c.ThreadID = key, event.CallOf(key).Thread(caller)
		id, ended, err := api.Waits.Called(ctx, c.ThreadID)
		switch c.RunID = id; {
		case err != nil:
		case id == "":
			c.RunID, c.Ended, c.Error = event.RunID(c.ThreadID), true, "the child was deleted, or never created"
		case ended && size < maxValuesBytes:
			err = api.addOutcome(ctx, c)
			size += len(c.Value) + len(c.Error)
		}
		if err != nil && !errors.Is(err, event.ErrRunDeleted) { // the next request shows a child that was deleted just now
			return nil, err
		}
	}
	return calls, nil
}

// addOutcome adds the result of the ended run that decides a call.
func (api *API) addOutcome(ctx context.Context, c *event.Call) error {
	run, err := api.Runs.Run(ctx, c.RunID)
	if err != nil {
		return err
	}
	switch {
	case run.Error != nil:
		c.Error = "the child has failed: " + run.Error.Message
	case run.Status != event.StatusCompleted:
		c.Error = "the child was " + string(run.Status)
	default:
		last, err := api.Runs.StepRecords(ctx, c.RunID, *run.TerminalOffset-1, 1, 1)
		if err != nil {
			return err
		}
		if len(last.Records) > 0 {
			c.Value = event.Returned(last.Records[0].Raw)
		}
		if c.Value == nil {
			c.Value = run.Result
		}
		if c.Value == nil {
			c.Value = []byte("null")
		}
	}
	c.Ended, c.EndedAt = true, *run.EndedAt
	return nil
}

func onlyEnded(calls []event.Call) []event.Call {
	return slices.DeleteFunc(calls, func(c event.Call) bool { return !c.Ended })
}
