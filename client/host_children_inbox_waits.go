package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file has the calls by which a host creates child runs, reads the inbox of its run, and waits: for children, for a
// message, or for a time. A waiting run can also give up its concurrency slot. These calls are for the library of a host.
// Agents use Sleep, Inbox and Call of package steps. Each call may be repeated, also after [ErrOutcomeUnknown].

// NewCall describes a child run.
type NewCall struct {
	// Key identifies the call in its run. A later call with the same key creates no second child.
	Key string `json:"key"`
	// Input, Agent, Limit and Metadata are as in [NewRun]. A deferred child cannot have metadata.
	Input    json.RawMessage `json:"input,omitempty"`
	Agent    event.AgentName `json:"agent,omitempty"`
	Limit    *event.Limit    `json:"limit,omitempty"`
	Metadata json.RawMessage `json:"metadata,omitempty"`
	// TimeoutMs ends the child this long after its creation, and the call then fails with the code step_timeout.
	TimeoutMs int64 `json:"timeoutMs,omitempty"`
	// Defer lets the child wait until this run has ended.
	Defer *Deferral `json:"defer,omitempty"`
}

// Deferral says when a deferred child runs.
type Deferral struct {
	// On lists the statuses of its caller after which it runs. Empty means all.
	On []event.Status `json:"on,omitempty"`
}

// Call creates up to 1,000 child runs, each one once. It returns the state of the calls in the same order. A call that
// the cluster rejects has ended with an error.
func (h *Handle) Call(ctx context.Context, calls []NewCall) ([]event.Call, error) {
	var states []event.Call
	// A proxy can reject this request for good, for example because an input is too large. The guard then uses lookUp to
	// ask a node which of the children exist; see http_proxy_rejected_writes.go.
	err := h.proxyGuard.send(h.c.servers, guardedWrite{
		body: func() []byte {
			body, _ := rawjson.Marshal(calls) // sendCalls reports an error
			return body
		},
		send: func() (err error) { states, err = sendCalls(ctx, h, calls); return err },
		lookUp: func(rejection error, outcomeUnknown bool) (err error) {
			states, err = lookUpCalls(ctx, h, calls, rejection, outcomeUnknown)
			return err
		},
		giveUp: unknownCallOutcome,
	})
	if err != nil {
		return nil, fmt.Errorf("create children of run %s: %w", h.run.RunID, err)
	}
	return states, nil
}

func sendCalls(ctx context.Context, h *Handle, calls []NewCall) ([]event.Call, error) {
	var got struct{ Calls []event.Call }
	err := h.send(ctx, http.MethodPost, "/calls", map[string]any{"calls": calls}, &got)
	if err == nil && len(got.Calls) != len(calls) {
		err = fmt.Errorf("the response has %d of %d calls", len(got.Calls), len(calls))
	}
	return got.Calls, err
}

// Inbox has the runs that are queued behind a run in its thread, as far as this run may take them. To take a queued run means
// that this run handles its messages, so that it need not run itself.
type Inbox struct {
	// Inputs has the RunAgentInput of each run, oldest first.
	Inputs []json.RawMessage
	// Events take these runs if they are appended unchanged and together. If the queue has changed since the read, the
	// append fails with [event.ErrInvalidEvent].
	Events []event.Event
}

// Inbox reads the inbox of the run. It takes nothing.
func (h *Handle) Inbox(ctx context.Context) (Inbox, error) {
	var got struct {
		Inputs []json.RawMessage
		Events []string
	}
	if err := h.send(ctx, http.MethodPost, "/inbox", struct{}{}, &got); err != nil {
		return Inbox{}, fmt.Errorf("read the inbox of run %s: %w", h.run.RunID, err)
	}
	inbox := Inbox{Inputs: got.Inputs}
	for _, text := range got.Events {
		inbox.Events = append(inbox.Events, event.Event{Raw: []byte(text)})
	}
	return inbox, nil
}

// Awaited is what a run can wait for, besides a time.
type Awaited struct {
	Message bool     `json:"message,omitempty"` // the inbox is not empty
	Calls   []string `json:"calls,omitempty"`   // one of the calls with these keys has ended
}

// Arrived is the part of [Awaited] that has happened.
type Arrived struct {
	Message bool         `json:"message"`
	Calls   []event.Call `json:"calls"`
}

// Await keeps the run, and returns as soon as one of the awaited things has happened. wait may be up to one minute. The
// result can be empty, also before the wait is over.
func (h *Handle) Await(ctx context.Context, a Awaited, wait time.Duration) (got Arrived, err error) {
	r := waitingCall(runPath(h.run.RunID, "/wait"), wait, func(waitMs int64) any {
		return struct {
			Awaited
			WaitMs int64 `json:"waitMs"`
		}{a, waitMs}
	})
	r.isLongPoll = true
	if err := h.do(ctx, r, &got); err != nil {
		return Arrived{}, fmt.Errorf("wait in run %s: %w", h.run.RunID, err)
	}
	return got, nil
}

// ReleaseUntil is like [Handle.Release], but the run becomes ready only when the time has come or one of the awaited
// things has happened. Until then it needs no host, and is never lost. The time is on the cluster's clock, and at most
// 400 days ahead. 0 means no time.
func (h *Handle) ReleaseUntil(ctx context.Context, until event.Time, a Awaited) error {
	ctx, done, err := h.beginWrite(ctx)
	if err == nil {
		defer done()
		// If an earlier append has an unknown outcome, finish it while this host still holds the run.
		err = h.settle(ctx)
	}
	if err == nil {
		err = h.send(ctx, http.MethodPost, "/wait", struct {
			Until event.Time `json:"until,omitempty"`
			Awaited
		}{until, a}, nil)
	}
	if err != nil {
		return fmt.Errorf("release run %s: %w", h.run.RunID, err)
	}
	h.stop(ErrReleased)
	return nil
}

// LeaveLimit keeps the run, but gives its slot in its [event.Limit] to another run. The route has an older word for a slot:
// place.
func (h *Handle) LeaveLimit(ctx context.Context) error {
	if err := h.send(ctx, http.MethodDelete, "/place", nil, nil); err != nil {
		return fmt.Errorf("give up the slot of run %s: %w", h.run.RunID, err)
	}
	return nil
}

// RejoinLimit takes the slot back. While the limit is reached, the error is [event.ErrNotReady]. Try again soon: the
// run then comes before all runs that wait for a slot.
func (h *Handle) RejoinLimit(ctx context.Context) error {
	if err := h.send(ctx, http.MethodPost, "/place", struct{}{}, nil); err != nil {
		return fmt.Errorf("take back the slot of run %s: %w", h.run.RunID, err)
	}
	return nil
}

// send makes a repeatable request to a resource below the run. body and got can be nil.
func (h *Handle) send(ctx context.Context, method, below string, body, got any) (err error) {
	r := &call{method: method, path: runPath(h.run.RunID, below), repeatable: true}
	if body != nil {
		if r.body, err = rawjson.Marshal(body); err != nil {
			return err
		}
	}
	return h.do(ctx, r, got)
}

// do sends a request at the handle's epoch, and decodes the response unless got is nil.
func (h *Handle) do(ctx context.Context, r *call, got any) error {
	r.header = epochHeader(h.run.Epoch)
	a, err := h.c.do(ctx, r)
	switch {
	case err != nil:
		h.stopIfLost(err)
		return err
	case got == nil:
		return nil
	}
	return decode(a, got)
}
