package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client/internal/urgent"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file creates a run, patches its metadata, and deletes it.

// NewRun describes a run to create. With the zero value the cluster chooses the id, the run gets its own
// thread, and RUN_STARTED is at offset 0. Such a run never ends by itself.
type NewRun struct {
	// An empty RunID means a new id, and an empty ThreadID a new thread. ParentRunID is the run that this one follows on its
	// branch. Empty means the previous run of the thread.
	RunID       event.RunID    `json:"runId,omitempty"`
	ThreadID    event.ThreadID `json:"threadId,omitempty"`
	ParentRunID event.RunID    `json:"parentRunId,omitempty"`
	// NewBranch begins an empty branch: the run follows no earlier run of its thread. ParentRunID must be empty.
	NewBranch bool `json:"newBranch,omitempty"`
	// Independent says whether a new branch is a job beside the thread's other branches, or an edit of the chat's first message.
	// An edit replaces the calls that wait for an approval. nil means true, unless OnBusy is "interrupt" or Input resumes an interrupt.
	Independent *bool `json:"independent,omitempty"`
	// Holder acquires the run's lease for LeaseMs. Each acquisition starts a new epoch.
	Holder  event.HolderID `json:"holder,omitempty"`
	LeaseMs int64          `json:"leaseMs,omitempty"`
	// TakeoverMs is how long the run may be without a live lease before the cluster ends it.
	TakeoverMs *int64 `json:"takeoverMs,omitempty"`
	// Input is the RunAgentInput that RUN_STARTED carries.
	Input    json.RawMessage `json:"input,omitempty"`
	Metadata json.RawMessage `json:"metadata,omitempty"` // a JSON object
	// Started says whether the cluster writes RUN_STARTED at offset 0. If false, the host must write its own
	// there. nil means true.
	Started *bool `json:"started,omitempty"`
	// OnBusy says what happens if the thread already has an open run: "allow", "reject", "enqueue" or "interrupt". With
	// "enqueue", the run waits until all older runs of its thread have ended. "interrupt" also cancels those runs. Neither
	// goes together with Holder. Empty means "enqueue" if Input has messages, and the run has no Holder, NewBranch,
	// ParentRunID or StartAt. Otherwise it means "allow".
	OnBusy  string        `json:"onBusy,omitempty"`
	Grammar event.Grammar `json:"grammar,omitempty"` // empty: strict
	// RetainMs is how long the run is kept after its end. [event.RetainForever] keeps it for ever. nil applies
	// the cluster's retention.
	RetainMs *int64 `json:"retainMs,omitempty"`
	// Agent lets only claims with this name get the run. Agent, StartAt and Limit do not go together with Holder.
	Agent event.AgentName `json:"agent,omitempty"`
	// StartAt lets the run wait until that time, at most 400 days ahead. It is on the clock of this machine.
	StartAt event.Time `json:"startAt,omitempty"`
	// Limit lets the run wait while Limit.Max runs with the same key have a host.
	Limit *event.Limit `json:"limit,omitempty"`
	// TimeoutMs limits the run, from the moment when its first host gets it. Sleeps count. After this time, the cluster
	// stops the run with its children, and it fails with the code run_timeout. It can be up to 400 days. 0 means none.
	TimeoutMs int64 `json:"timeoutMs,omitempty"`
	// KeepWaiting overrides TakeoverMs: the run never ends as lost, however long no host is alive. Priority orders the ready
	// runs of one tenant, and needs the same permission as Limit. Children, resuming runs and retries inherit both. Neither goes
	// together with Holder.
	KeepWaiting bool           `json:"keepWaiting"` // also false shows the node that a host will claim the run
	Priority    event.Priority `json:"priority,omitempty"`
	// Recorded has the times of a run that has happened earlier. It needs the permission to write.
	Recorded event.RecordedTimes `json:"recorded,omitzero"`
	// Retries says that Holder can continue the retry of a failed run: see [Takeover]. It matters only if the run exists.
	Retries bool `json:"retries,omitempty"`
	// IdempotencyKey identifies the request. A later CreateRun with the same key does not create another run.
	// With another Input or Agent, it fails with [event.KeyConflict].
	// If it is empty, CreateRun uses a random key, so that its own retries are safe.
	IdempotencyKey string `json:"-"`
}

// cancelsEarlierWork reports whether the run ends open runs or open interrupts of its thread, as an edit does.
func (n NewRun) cancelsEarlierWork() bool {
	return n.OnBusy == "interrupt" || gjson.GetBytes(n.Input, "resume.0").Exists()
}

// CreatedRun is the result of CreateRun.
type CreatedRun struct {
	event.Run
	// Created is false if the run already existed.
	Created bool  `json:"created"`
	Token   Token `json:"-"` // lets a read on any node see this write
	// SkippedMs is how far tests have moved the clock of a test node, as in [ClaimedRun]. It is set only if the call has acquired
	// the lease.
	SkippedMs *int64 `json:"skippedMs,omitempty"`
	// PassedRunIDs is set by [Client.ForceRetry]. It has the runs of the thread that came after the failed one, and that the
	// retry has skipped. The retry does not get their messages, so send them again.
	PassedRunIDs []event.RunID `json:"passedRunIds,omitempty"`
	// KeptFailures is set by a retry, or is nil. It has the failed steps that the retry does not run again, although the log
	// does not prove that the agent has handled their failure. See [Client.RetryKept].
	KeptFailures *event.StepNames `json:"keptFailures,omitempty"`
}

// CreateRun creates a run. If the run already exists in the same thread, CreateRun returns it, and acquires its
// lease if Holder is set. Refusals: [event.ErrRunExists], [event.ErrThreadBusy], [event.ErrLeaseHeld],
// [event.ErrRunEnded], [event.ErrRunDeleted], [event.ErrQueueFull], [event.ErrNotReady], [event.ErrKeyConflict].
func (c *Client) CreateRun(ctx context.Context, n NewRun) (CreatedRun, error) {
	key := n.IdempotencyKey
	if key == "" {
		key = rand.Text()
	}
	header := http.Header{"Idempotency-Key": {key}}
	// The host counts the lease's time from now, so the request must not queue behind others.
	if n.Holder != "" {
		ctx = urgent.With(ctx)
	}
	// Add the headers of the caller's trace.
	if c.inject != nil {
		c.inject(ctx, header)
	}
	if n.NewBranch && n.Independent == nil {
		n.Independent = new(!n.cancelsEarlierWork())
	}
	body, err := rawjson.Marshal(n)
	if err != nil {
		return CreatedRun{}, fmt.Errorf("create run: %w", err)
	}
	resp, err := c.do(ctx, &call{
		method:     http.MethodPost,
		path:       "/v1/runs",
		header:     header,
		sendsClock: n.StartAt != 0,
		body:       body,
		repeatable: true,
	})
	if err != nil {
		return CreatedRun{}, fmt.Errorf("create run %s: %w", n.RunID, err)
	}
	var run CreatedRun
	if err := decode(resp, &run); err != nil {
		return CreatedRun{}, fmt.Errorf("create run %s: %w", n.RunID, err)
	}
	run.Token = Token(resp.token)
	return run, nil
}

// PatchRun applies a JSON merge patch (RFC 7396) to the run's metadata and returns the run. It is not retried
// when its outcome is unknown, because a retry could undo another client's patch.
func (c *Client) PatchRun(ctx context.Context, id event.RunID, metadata json.RawMessage) (event.Run, error) {
	return c.patchRun(ctx, id, struct {
		Metadata json.RawMessage `json:"metadata"`
	}{metadata})
}

// patchRun sends a PATCH with these fields.
func (c *Client) patchRun(ctx context.Context, id event.RunID, fields any) (event.Run, error) {
	body, err := rawjson.Marshal(fields)
	if err != nil {
		return event.Run{}, fmt.Errorf("patch run %s: %w", id, err)
	}
	resp, err := c.do(ctx, &call{method: http.MethodPatch, path: runPath(id, ""), body: body})
	if err != nil {
		return event.Run{}, fmt.Errorf("patch run %s: %w", id, err)
	}
	var run event.Run
	if err := decode(resp, &run); err != nil {
		return event.Run{}, fmt.Errorf("patch run %s: %w", id, err)
	}
	return run, nil
}

// DeleteRun deletes an ended run. No new run can get its id, unless the cluster's retention frees such ids (ForgetAfterMs).
// Refusals: [event.ErrRunActive], [event.ErrRunNotFound], [event.ErrRunDeleted].
func (c *Client) DeleteRun(ctx context.Context, id event.RunID) error {
	_, err := c.do(ctx, &call{method: http.MethodDelete, path: runPath(id, ""), repeatable: true})
	if errors.Is(err, event.ErrRunDeleted) && errors.Is(err, ErrOutcomeUnknown) {
		return nil // an earlier attempt or another client has deleted it
	}
	if err != nil {
		return fmt.Errorf("delete run %s: %w", id, err)
	}
	return nil
}
