package claims

import (
	"fmt"
	"math"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/internal/summary"
	"github.com/runlog/runlog/gateway/request"
)

// claimRequest is one parsed POST /v1/claims.
type claimRequest struct {
	claim   command.Claim     // for the leader, which picks the runs
	command command.ClaimRuns // for the log, to acquire them. It has no picks yet
	wait    time.Duration

	// The response gives each run its history: the messages of its conversation.
	messageBytes int           // the response omits a longer history. The host may have most of it cached, and reads the rest itself
	summary      summary.Query // whether a summary replaces the older messages of each history

	// confirmed is empty unless the host wants to see expired leases before it takes them over: see self_takeover_guard.go.
	confirmed string
}

// maxTakeovers is the highest value of the request's field with that name.
const maxTakeovers = 1_000_000

// parse reads the body and the query of a claim.
func (api *API) parse(c *gin.Context) (*claimRequest, error) {
	o, err := request.ReadObject(c)
	if err != nil {
		return nil, err
	}
	// A takeover window (takeoverMs) is how long a run waits for another host after it has lost this one.
	cmd := command.ClaimRuns{
		Holder: event.HolderID(o.Required("holder")), Agent: event.AgentName(o.ID("agent")),
		LeaseMs:      o.NumberOr("leaseMs", request.DefaultLeaseMs, api.MinLease.Milliseconds(), request.MaxLeaseMs),
		TakeoverMs:   o.NumberOr("takeoverMs", command.DefaultReleaseWindowMs, 0, request.MaxTakeoverMs),
		MaxTakeovers: int(o.NumberOr("maxTakeovers", command.DefaultMaxTakeovers, 0, maxTakeovers)),
	}
	prefix, most := o.Text("prefix", event.MaxIDBytes), o.NumberOr("max", 1, 0, command.MaxClaimedRuns)
	wait := time.Duration(o.NumberOr("waitMs", 0, 0, request.MaxWaitMs)) * time.Millisecond
	if o.Err != nil {
		return nil, o.Err
	}
	q := request.NewQuery(c.Request)
	// instance is a random id of the host's process. With leaves, this process says that it takes no more runs.
	instance, leaves := command.InstanceOf(q.ID("instance")), q.Flag("leaves", false)
	if leaves && (instance == command.Instance{} || most > 0) {
		q.Fail("leaves", "needs an instance, and max 0")
	}
	messageBytes := q.Count("messageBytes", math.MaxInt, 0, beginningsBytes) // no response has more for its runs
	summaryQuery := summary.QueryOf(q)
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
	claim := command.Claim{
		Holder: cmd.Holder, Agent: cmd.Agent, Instance: instance, Reach: reach, Max: int(most), LeaseMs: cmd.LeaseMs, Key: cmd.Key, TakeoverMs: cmd.TakeoverMs,
		Leaves: leaves,
	}
	return &claimRequest{claim: claim, command: cmd, wait: wait, messageBytes: messageBytes, summary: summaryQuery, confirmed: confirmed}, nil
}
