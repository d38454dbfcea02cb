package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
)

// In this file, a "call" is a run's request to create a child run. A proxy can permanently reject the HTTP request with such
// calls, for example because an input is too large (http_proxy_rejected_writes.go). But an earlier attempt may have got through.
// So this file asks a node which of the children exist, with a request that does not contain the inputs.

// ErrCallInDoubt says that a proxy rejects calls for good, and that an earlier attempt can still create their children. Only the
// end of the run prevents that, so the calls must not count as failed. It comes with [ErrOutcomeUnknown].
var ErrCallInDoubt = errors.New("an earlier attempt may still create the child")

func unknownCallOutcome(rejection error) error {
	return fmt.Errorf("%v, but %w: %w", rejection, ErrCallInDoubt, ErrOutcomeUnknown)
}

// lookUpCalls finds out which of the calls have a child run already. It sends their keys with the JSON value false as input.
// An input must be an object, so the node creates no child. For a key whose child exists, it ignores the input, and
// responds with the state of that call.
//
// rejection is the error that stands for the proxy's response. outcomeUnknown says that an earlier attempt may have reached a
// node. If only some children exist, the other calls are returned as failed with the code too_large.
func lookUpCalls(ctx context.Context, h *Handle, calls []NewCall, rejection error, outcomeUnknown bool) ([]event.Call, error) {
	probes := make([]NewCall, len(calls))
	for i := range calls {
		probes[i] = NewCall{Key: calls[i].Key, Input: []byte("false")}
	}
	states, err := sendCalls(ctx, h, probes)
	if err != nil {
		return nil, err
	}
	missing := 0
	for i, c := range states {
		// A call that has ended without an end time has no child: the node has rejected the invalid input.
		if c.Ended && c.EndedAt == 0 {
			states[i].Error = event.CodeTooLarge + ": " + rejection.Error()
			missing++
		}
	}
	if outcomeUnknown && missing > 0 {
		// An earlier attempt may still be on its way and create the missing children. The client cannot make a node reject it.
		return nil, unknownCallOutcome(rejection)
	}
	if missing == len(states) {
		return nil, rejection
	}
	return states, nil
}
