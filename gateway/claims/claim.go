package claims

import (
	"context"
	"errors"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/raftlog"
)

// This file serves POST /v1/claims. A host waits there for ready runs. The leader picks runs for it, and reserves them for a moment.
// Then a command acquires their leases: the leader has either proposed it already, or leaves that to this node.
//
// claim_request.go reads the request, and response.go builds the response.

// withdrawTime is how long a request tries to tell the leader that its claim is over.
const withdrawTime = time.Second

// maxTries is how often a request asks the leader while Apply gives it none of the picked runs. Then it returns no runs.
const maxTries = 5

// claimOutcome is what a request has got: runs, or leases whose takeover the host must confirm.
type claimOutcome struct {
	command.ClaimResult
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
	if r.wait > 0 {
		// A claim that waits counts against the node's limit of waiting readers, and is freed from the server's time limits.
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

// awaitRuns waits for the claim's turn, and acquires the runs that the leader has picked. If Apply gives it none of them,
// it asks the leader again.
func (api *API) awaitRuns(c *gin.Context, r *claimRequest) (got claimOutcome, err error) {
	ctx, stop := api.Live.Drain.Context(c.Request.Context())
	defer stop()
	for began, tries := time.Now(), 1; ; tries++ {
		before := time.Since(began)
		picked, err := api.Claims.Take(ctx, r.claim, r.wait-before)
		// The leader has acquired the runs.
		if picked.Acquired != nil {
			// This request has not proposed the command itself. So do what Log.Write would have done: let later reads on
			// this node wait for the write, and give the host the token with which it can read the write on any node.
			api.State.Wrote(&r.command, picked.Index)
			replica.SetToken(c, picked.Index)
			api.State.NameLeader(c)
			return claimOutcome{ClaimResult: *picked.Acquired, index: picked.Index, waited: before + picked.Waited}, nil
		}
		// Some picks would take over expired leases, and the host must first confirm that it no longer works on them.
		if u, needed := r.needsConfirmation(picked.Expired); needed {
			return claimOutcome{unconfirmed: u}, nil
		}
		// Otherwise this node acquires the picks. There are none if the wait is over.
		got = claimOutcome{index: picked.Index, waited: time.Since(began)}
		if err == nil && len(picked.Picks) > 0 {
			got.ClaimResult, err = api.acquire(c, r.command, picked.Picks)
		}
		// If the claim will not get its picks, free them for other hosts. After an unknown outcome, it may have got them.
		certainlyFailed := err != nil && !errors.Is(err, raftlog.ErrOutcomeUnknown)
		missedPicks := err == nil && len(got.Runs) < len(picked.Picks)
		if certainlyFailed || missedPicks {
			api.withdraw(ctx, r.claim.Key)
		}
		gotNoneOfPicks := err == nil && len(picked.Picks) > 0 && len(got.Runs) == 0
		if !gotNoneOfPicks || tries == maxTries {
			return got, err
		}
	}
}

func (api *API) acquire(c *gin.Context, cmd command.ClaimRuns, picks []command.Pick) (command.ClaimResult, error) {
	cmd.Picks = picks
	result, err := api.Log.Write(c, &cmd)
	if err != nil {
		return command.ClaimResult{}, err
	}
	return *result.Claim, nil
}

func (api *API) withdraw(ctx context.Context, key event.IdempotencyKey) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTime)
	defer cancel()
	api.Claims.Withdraw(ctx, key)
}
