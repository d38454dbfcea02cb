package waits

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/gateway/response"
)

// This file tells a host the state of its calls of child runs. An [event.Call] is either not ended yet, or has the child's result,
// or has an error, such as "the child was cancelled". Each child has a thread of its own, whose id follows from the call's key.

// maxValuesBytes limits the results in one response. Once they have this size, the response shows further calls as not
// ended, and the host gets their results with its next request.
const maxValuesBytes = 4 << 20

// states returns the state of each call of a request. A deferred child starts only after its caller has ended. Nobody waits for
// it, so its state is left out.
func (api *API) states(ctx context.Context, wanted []callRequest) ([]event.Call, error) {
	calls, size := make([]event.Call, len(wanted)), 0
	for i := range wanted {
		c, w := &calls[i], &wanted[i]
		*c = event.Call{Key: w.key, RunID: w.child.Run, ThreadID: w.child.Thread}
		switch {
		case w.refused != nil:
			c.Ended, c.Error = true, "the child was not created: "+w.refused.Error()
			c.Cause = refusalCause(c.Error)
		case !w.isDeferred():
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

// describe returns the state of the calls with these keys. caller is the thread from which they were made.
func (api *API) describe(ctx context.Context, caller event.ThreadID, keys []string) ([]event.Call, error) {
	calls, size := make([]event.Call, len(keys)), 0
	for i, key := range keys {
		calls[i] = event.Call{Key: key, ThreadID: childrun.CallOf(key).Thread(caller)}
		if err := api.addState(ctx, &calls[i], &size); err != nil {
			return nil, err
		}
	}
	return calls, nil
}

// endedCallKeys returns the keys of those calls from a thread that have ended.
func (api *API) endedCallKeys(ctx context.Context, caller event.ThreadID, keys []string) (ended []string, err error) {
	for _, key := range keys {
		switch _, over, err := api.Waits.Called(ctx, childrun.CallOf(key).Thread(caller)); {
		case err != nil:
			return nil, err
		case over:
			ended = append(ended, key)
		}
	}
	return ended, nil
}

func onlyEnded(calls []event.Call) []event.Call {
	return slices.DeleteFunc(calls, func(c event.Call) bool { return !c.Ended })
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
		*size += len(c.Value) + len(c.Unset) + len(c.Types) + len(c.Error) + len(c.Cause)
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
		timedOut(c, "a question of the child has expired", event.CodeInterruptExpired)
	case run.Error != nil:
		c.Error, c.Code, c.Cause = "the child has failed: "+run.Error.Message, run.Error.Code, childrun.CauseOfFailure(record)
	case run.Status != event.StatusCompleted:
		c.Error = "the child was cancelled"
	default:
		// If the result is a typed object, Unset lists its fields that were not set. JSON alone would lose that.
		c.Unset = childrun.UnsetOfResult(record)
		// Use the value that the agent has returned, or else the result in RUN_FINISHED, or else null.
		c.Value, c.Types = childrun.Returned(record), childrun.TypesOfResult(record)
		if c.Value == nil {
			c.Value, c.Types = run.Result, run.ResultTypes
		}
		if c.Value == nil {
			c.Value = []byte("null")
		}
	}
	return nil
}

// lastRecord returns the step record directly before the terminal event of a run, or nil.
func (api *API) lastRecord(ctx context.Context, run *event.Run) ([]byte, error) {
	last, err := api.Runs.StepRecords(ctx, run.RunID, *run.TerminalOffset-1, 1, 1) // the smallest read: one record
	if err != nil || len(last.Records) == 0 {
		return nil, err
	}
	return last.Records[0].Raw, nil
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
