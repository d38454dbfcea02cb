package claims

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/internal/summary"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/raftlog"
)

// This file serves POST /v1/claims. A host waits there for ready runs. The leader picks runs for it, and a command
// acquires their leases. response.go builds the response.

// withdrawTime is how long a request tries to tell the leader that its claim is over.
const withdrawTime = time.Second

// maxTries is how often a request tries again when Apply gives it none of the picked runs. Then it returns no runs.
const maxTries = 5

// maxTakeovers is the highest value of the request's field with that name.
const maxTakeovers = 1_000_000

// claimRequest is one parsed request for runs. The response gives each run its history: the messages of its conversation.
type claimRequest struct {
	claim   event.Claim
	command event.ClaimRuns // without picks
	wait    time.Duration

	messageBytes int           // the response omits a longer history. The host may have most of it cached, and reads the rest itself
	summary      summary.Query // whether a summary replaces the older messages of each history
	// confirmed guards a host against taking over expired leases on which it still works itself: see self_takeover_guard.go.
	// Empty means no guard. With any other text, such as "none", the response first lists the expired leases, together with a
	// hash. The host allows their takeover by repeating the claim with that hash.
	confirmed string
}

// claimOutcome is what a request has got: runs, or leases whose takeover the host must confirm.
type claimOutcome struct {
	event.ClaimResult
	index       uint64        // a log entry that this node must apply before it reads the runs for the response
	waited      time.Duration // the leases began at least this long after the request
	unconfirmed confirmationRequest
}

// claim is POST /v1/claims.
func (api *API) claim(c *gin.Context) error {
	r, err := api.parse(c)
	if err != nil {
		return err
	}
	if err := api.checkLevel(c.Request.Context()); err != nil {
		return err
	}
	if err := r.summary.CheckLevel(c.Request.Context(), api.State); err != nil {
		return err
	}
	if r.wait > 0 {
		end, err := api.Live.Admit(c)
		if err != nil {
			return err
		}
		defer end()
	}
	got, err := api.awaitRuns(c, r)
	if err != nil {
		return err
	}
	return api.respond(c, got, r)
}

func (api *API) parse(c *gin.Context) (*claimRequest, error) {
	o, err := request.ReadObject(c)
	if err != nil {
		return nil, err
	}
	// A takeover window (takeoverMs) is how long a run waits for another host after it has lost this one.
	cmd := event.ClaimRuns{
		Holder: event.HolderID(o.Required("holder")), Agent: event.AgentName(o.ID("agent")),
		LeaseMs:      o.NumberOr("leaseMs", request.DefaultLeaseMs, api.MinLease.Milliseconds(), request.MaxLeaseMs),
		TakeoverMs:   o.NumberOr("takeoverMs", event.DefaultReleaseWindowMs, 0, request.MaxTakeoverMs),
		MaxTakeovers: int(o.NumberOr("maxTakeovers", event.DefaultMaxTakeovers, 0, maxTakeovers)),
	}
	prefix, most := o.Text("prefix", event.MaxIDBytes), o.NumberOr("max", 1, 0, event.MaxClaimedRuns)
	wait := time.Duration(o.NumberOr("waitMs", 0, 0, request.MaxWaitMs)) * time.Millisecond
	o.OnlyKnown()
	if o.Err != nil {
		return nil, o.Err
	}
	q := request.NewQuery(c.Request) // earlier versions reject unknown fields, but not unknown parameters
	// instance is a random id of the host's process. With leaves, this process says that it takes no more runs.
	instance, leaves := event.InstanceOf(q.ID("instance")), q.Flag("leaves", false)
	if leaves && (instance == event.Instance{} || most > 0) {
		q.Fail("leaves", "needs an instance, and max 0")
	}
	// A response has at most beginningsBytes of data with which the host begins its runs, such as their histories. So a
	// higher messageBytes would be useless.
	messageBytes, summaryQuery := q.Count("messageBytes", math.MaxInt, 0, beginningsBytes), summary.QueryOf(q)
	confirmed := q.ID("confirmed")
	if q.Err != nil {
		return nil, q.Err
	}
	// reach describes the runs that the caller's grants let it write. The leader picks only among those.
	reach, err := access.Of(c.Request.Context()).Reach(prefix)
	if err != nil {
		return nil, err
	}
	// cmd.Key comes from the request's Idempotency-Key, and identifies the claim: a retry with the same key replaces it. The reach
	// is part of the key, so a caller cannot end the claim of another tenant.
	if cmd.Key, err = request.LeaseKey(c, fmt.Sprintf("claim %q %q %#v", cmd.Holder, cmd.Agent, reach)); err != nil {
		return nil, err
	}
	claim := event.Claim{
		Holder: cmd.Holder, Agent: cmd.Agent, Instance: instance, Reach: reach, Max: int(most), LeaseMs: cmd.LeaseMs, Key: cmd.Key, TakeoverMs: cmd.TakeoverMs,
		Leaves: leaves,
	}
	return &claimRequest{claim, cmd, wait, messageBytes, summaryQuery, confirmed}, nil
}

// checkLevel rejects a claim while some member of the cluster does not know claims.
func (api *API) checkLevel(ctx context.Context) error {
	known := func() bool { return api.Claims.Roster().Level >= event.LevelClaims }
	if known() {
		return nil
	}
	if err := api.State.Freshen(ctx); err != nil || known() {
		return err
	}
	return raftlog.ErrUpgrading
}

// awaitRuns waits for the claim's turn, and acquires the runs that the leader has picked. If Apply gives it none of them,
// it asks the leader again.
func (api *API) awaitRuns(c *gin.Context, r *claimRequest) (got claimOutcome, err error) {
	ctx, stop := api.Live.Drain.Context(c.Request.Context())
	defer stop()
	for began, tries := time.Now(), 1; ; tries++ {
		before := time.Since(began)
		// Take returns one of three things: runs that the leader has already acquired for this claim, picks that this node must
		// still acquire with a command, or nothing when the wait is over.
		picked, err := api.Claims.Take(ctx, r.claim, r.wait-before)
		if picked.Acquired != nil {
			// This request has not proposed the command itself. So do what Log.Write would have done: let later reads on
			// this node wait for the write, and give the host the token with which it can read the write on any node.
			api.State.Wrote(&r.command, picked.Index)
			replica.SetToken(c, picked.Index)
			return claimOutcome{ClaimResult: *picked.Acquired, index: picked.Index, waited: before + picked.Waited}, nil
		}
		// Some picks would take over expired leases, and the host must first confirm that it no longer works on them.
		if u, needed := r.needsConfirmation(picked.Expired); needed {
			return claimOutcome{unconfirmed: u}, nil
		}
		// If this node must acquire picks, do that now. Without picks, got stays without runs.
		got = claimOutcome{index: picked.Index, waited: time.Since(began)}
		if err == nil && len(picked.Picks) > 0 {
			got.ClaimResult, err = api.acquire(c, r.command, picked.Picks)
		}
		// The leader reserves its picks for this claim for a moment. If the claim will not get them, tell the leader, so that other
		// hosts can. After an unknown outcome, the claim may have got them.
		certainlyFailed := err != nil && !errors.Is(err, raftlog.ErrOutcomeUnknown)
		missedPicks := err == nil && len(got.Runs) < len(picked.Picks)
		if certainlyFailed || missedPicks {
			api.withdraw(ctx, r.claim.Key)
		}
		if err != nil || len(got.Runs) > 0 || len(picked.Picks) == 0 || tries == maxTries {
			return got, err
		}
	}
}

func (api *API) acquire(c *gin.Context, cmd event.ClaimRuns, picks []event.Pick) (event.ClaimResult, error) {
	cmd.Picks = picks
	result, err := api.Log.Write(c, &cmd)
	if err != nil {
		return event.ClaimResult{}, err
	}
	return *result.Claim, nil
}

func (api *API) withdraw(ctx context.Context, key event.IdempotencyKey) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTime)
	defer cancel()
	api.Claims.Withdraw(ctx, key)
}
