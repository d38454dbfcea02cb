package replay

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/alignment"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// Config is what replays need from a node.
type Config struct {
	Runs     Reader
	State    *replica.State
	Log      replica.Log
	Live     *flow.Live
	Logger   *slog.Logger
	Sizes    prometheus.Observer    // events per append
	Problems *prometheus.CounterVec // by code; only the errors that come after a response has begun
}

// Reader is the part of a node's own state with which replays are compared.
type Reader interface {
	// RunHead returns the run as it is now, without the values from its terminal event. It never waits for the archive.
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	// WholeRecords reads events from an offset, with the content of step records. Otherwise a replay would not find its
	// step records in the log, and would append them again.
	WholeRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
}

// API serves replays.
type API struct {
	Config
	Patience time.Duration // the timeout: how long a replay retries while no leader accepts its appends
	open     *flow.Slots
}

// New returns the API.
func New(cfg *Config) *API {
	return &API{*cfg, defaultRetryTimeout, flow.NewSlots(maxOpen)}
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodPost, "/v1/runs/:runId/replay", access.Run(event.MayWrite), api.postReplay)
}

// Limits of a replay.
const (
	// maxOpen is how many replays can be open at the same time. Each uses up to a few MiB.
	maxOpen = 1000
	// defaultRetryTimeout is the default of [API.Patience].
	defaultRetryTimeout = 30 * time.Second
	// batchBytes is how much is appended at once. What arrives meanwhile goes into the next batch.
	batchBytes = 256 << 10
	// maxMisses is how often in a row an append can fail because the tail has moved.
	maxMisses = 100
)

// replay is POST /v1/runs/{runId}/replay. A host sends its whole stream again, to a run that already has a
// part of it. Events are aligned with the log as they arrive, and appended if the log does not have them. Each
// append expects the tail that the alignment has reached. So Apply rejects it if the log has events that the
// alignment has not seen. After a conflict or an unknown outcome, the alignment continues with the new content
// of the log. The body is never needed a second time.
type replay struct {
	api       *API
	run       event.RunID
	epoch     *event.Epoch
	align     *alignment.Aligner // compares the events with the log, and queues those to append as "ready"
	responder *responder

	misses         int       // conflicts in a row
	outcomeUnknown bool      // an append had an unknown outcome, so its events may be in the log, or still get there
	ended          bool      // the run has ended during this replay
	cancelled      bool      // somebody has asked to cancel the run
	index          uint64    // the log index of the last append, for the response's token
	failingSince   time.Time // since when no append succeeds; zero while appends work
}

// postReplay serves the request.
func (api *API) postReplay(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	epoch, err := request.NumberHeader(c.Request.Header, "Run-Epoch")
	if err != nil {
		return err
	}
	// Check that the caller may write. A credential can be limited to one epoch, which then replaces that of the header.
	if prescribed, err := access.Of(c.Request.Context()).Write(c.Request.Context(), id); err != nil {
		return err
	} else if prescribed != nil {
		epoch = (*uint64)(prescribed)
	}
	if err := request.CheckEncoding(c.Request.Header); err != nil {
		return err
	}
	if err := api.open.Take(c.Request.Context()); err != nil {
		return err
	}
	defer api.open.Free(c.Request.Context())
	if err := flow.LiftDeadlines(c); err != nil {
		return err
	}
	r := &replay{api: api, run: id, epoch: (*event.Epoch)(epoch)}
	ctx := c.Request.Context()
	thread, err := r.admit(ctx)
	if err != nil {
		return err
	}
	r.align = alignment.NewAligner(&storedLog{runs: api.Runs, run: id}, id, thread)
	body, err := openBody(c)
	if err != nil {
		return err
	}
	defer body.close()
	r.responder = newResponder(api, c)
	defer r.responder.end()
	if err := r.follow(ctx, body); err != nil {
		body.abort()
		// ending hides the content of step records in a divergence. If the replay differs only from the closing events with which
		// the cluster has ended the run, it reports "run ended" instead.
		return r.responder.fail(r.ending(ctx, err))
	}
	return r.responder.finish(r.result(ctx), r.index)
}

// admit rejects a replay before its first event if an append would be rejected too. This matters for a replay
// that finds all its events in the log and so appends nothing. If the run does not exist, the first append
// creates it or is rejected.
func (r *replay) admit(ctx context.Context) (event.ThreadID, error) {
	// Freshen waits until this node has all writes that were acknowledged before.
	if err := r.api.State.Freshen(ctx); err != nil {
		return "", err
	}
	run, err := r.api.Runs.RunHead(ctx, r.run)
	switch {
	case errors.Is(err, event.ErrRunNotFound):
		return "", nil
	case err != nil:
		return "", err
	case r.epoch == nil && run.Epoch > 0:
		return "", &event.EpochRequired{CurrentEpoch: run.Epoch}
	case r.epoch != nil && *r.epoch != run.Epoch:
		return "", &event.Fenced{Epoch: *r.epoch, CurrentEpoch: run.Epoch}
	}
	return run.ThreadID, nil
}

// follow reads the body to its end.
func (r *replay) follow(ctx context.Context, body *body) error {
	// progress sends a line about how far the replay has come, if the client wants such lines.
	if err := r.responder.progress(r); err != nil {
		return err
	}
	for {
		select {
		case piece := <-body.pieces:
			if over, err := r.process(ctx, piece); over || err != nil {
				body.ended = over
				return err
			}
		case <-r.api.Live.Drain:
			return response.ErrUnavailable // a retry on another node continues where this one stopped
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// process aligns one piece of the body and appends the events that are ready.
func (r *replay) process(ctx context.Context, p piece) (over bool, err error) {
	for _, e := range p.events {
		if _, err := r.align.Take(ctx, e); err != nil {
			return false, err
		}
	}
	if p.end {
		r.align.End()
	}
	if err := r.flush(ctx); err != nil {
		return false, err
	}
	if p.end {
		return true, r.checkHolder(ctx)
	}
	if p.err != nil {
		return false, p.err
	}
	return false, r.responder.progress(r)
}

// checkHolder rejects a replay if another host has acquired the run meanwhile. If the replay found all its events in
// the log, including those of the new host, no append was rejected. This node's own state is enough for the
// check, because it has everything that the replay found in it.
func (r *replay) checkHolder(ctx context.Context) error {
	run, err := r.api.Runs.RunHead(ctx, r.run)
	switch {
	case err != nil && !errors.Is(err, event.ErrRunNotFound):
		return err
	case err == nil && r.epoch != nil && *r.epoch < run.Epoch:
		return &event.Fenced{Epoch: *r.epoch, CurrentEpoch: run.Epoch}
	}
	return nil
}

// flush appends all events that are ready.
func (r *replay) flush(ctx context.Context) error {
	most := event.MaxBatchEvents
	for {
		events := r.align.Ready(most, batchBytes)
		if len(events) == 0 {
			return nil
		}
		tail := r.align.Tail()
		cmd := &command.Append{Run: r.run, Epoch: r.epoch, Expect: &tail, Events: events}
		res, err := r.api.Log.Propose(ctx, cmd)
		var invalid *event.InvalidEvent
		switch {
		// Apply has not decided: the outcome is unknown, or there is no leader.
		case err != nil:
			err = r.retry(ctx, err)
		case res.Refusal == nil:
			r.confirm(&res, len(events))
			most = event.MaxBatchEvents
			err = r.responder.progress(r)
		// The log has events that the alignment has not seen. Compare the ready events with them.
		case errors.Is(res.Refusal, event.ErrOffsetConflict):
			err = r.realign(ctx, res.Refusal)
		// The run has ended. An earlier attempt of this request may have ended it, and then the log has everything. So compare
		// once more. A second such refusal is final.
		case errors.Is(res.Refusal, event.ErrRunEnded) && !r.ended:
			r.ended = true
			err = r.realign(ctx, res.Refusal)
		// An event in the middle of the batch is invalid. Append the events before it, so that it comes first in the next batch.
		case errors.As(res.Refusal, &invalid) && invalid.Index > 0:
			most = invalid.Index
		// The first event of the batch is invalid. Report its position in the whole body, instead of in the batch.
		case errors.As(res.Refusal, &invalid):
			err = &event.InvalidEvent{Index: r.align.Through(), Reason: invalid.Reason}
		default:
			err = res.Refusal
		}
		if err != nil {
			return err
		}
	}
}

func (r *replay) confirm(res *command.Result, n int) {
	r.align.Confirm(n)
	r.api.Sizes.Observe(float64(n))
	r.index, r.misses, r.failingSince = res.Index, 0, time.Time{}
	r.cancelled = r.cancelled || res.Appended.CancelRequested
}

// realign continues the alignment at the log's new end.
func (r *replay) realign(ctx context.Context, why error) error {
	if r.misses++; r.misses > maxMisses {
		return why
	}
	if err := r.catchUp(ctx); err != nil {
		return err
	}
	// Drop the ready events that the log has now. After an unknown outcome, they count as appended by this replay.
	return r.align.Again(ctx, r.outcomeUnknown)
}

// retry decides what to do after an append without a response.
func (r *replay) retry(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, raftlog.ErrOutcomeUnknown):
		r.outcomeUnknown = true
		return r.realign(ctx, err)
	case errors.Is(err, raftlog.ErrUnavailable), errors.Is(err, raftlog.ErrOverloaded):
		return r.pause(ctx, err)
	}
	return err
}

// catchUp waits until this node has everything that was committed before.
func (r *replay) catchUp(ctx context.Context) error {
	for {
		err := r.api.State.Freshen(ctx)
		if err == nil {
			return nil
		}
		if err = r.pause(ctx, err); err != nil {
			return err
		}
	}
}

// pause waits before the next attempt. If nothing has worked for too long, it returns the cause.
func (r *replay) pause(ctx context.Context, why error) error {
	if r.failingSince.IsZero() {
		r.failingSince = time.Now()
	}
	if time.Since(r.failingSince) > r.api.Patience || ctx.Err() != nil {
		return why
	}
	wait := time.NewTimer(50 * time.Millisecond)
	defer wait.Stop()
	select {
	case <-wait.C:
		return nil
	case <-r.api.Live.Drain:
		return why
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Result is the response to a complete replay.
type Result struct {
	// Matched counts the stored events that the replay has reproduced, and Skipped the stored CUSTOM and RAW events that it did
	// not have. Lacking counts the replay's CUSTOM and RAW events that the log does not have, but that cannot be added, because
	// nothing can be inserted between stored events.
	Matched         int          `json:"matched"`
	Skipped         int          `json:"skipped"`
	Lacking         int          `json:"lacking"`
	Appended        int          `json:"appended"`
	Tail            event.Offset `json:"tail"`
	CancelRequested bool         `json:"cancelRequested,omitempty"`
	// Token has the value of the Runlog-Token header. If the response began early, the header could not have it.
	Token string `json:"token,omitempty"`
}

func (r *replay) result(ctx context.Context) Result {
	res := Result{
		Matched: r.align.Matched(), Skipped: r.align.Skipped(), Lacking: r.align.Lacking(),
		Appended: r.align.Appended(), Tail: r.align.Tail(), CancelRequested: r.cancelled,
	}
	if run, err := r.api.Runs.RunHead(ctx, r.run); err == nil { // the replay may have stopped before the tail
		res.Tail = max(res.Tail, run.Tail)
		res.CancelRequested = res.CancelRequested || run.CancelRequested
	}
	return res
}
