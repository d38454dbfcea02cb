package leases

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// releasesAtOnce is how many releases of one request are proposed at the same time.
const releasesAtOnce = 64

// renewedRun is one run in the response of PUT /v1/leases.
type renewedRun struct {
	RunID           event.RunID `json:"runId"`
	OK              bool        `json:"ok"`
	Code            string      `json:"code,omitempty"`
	ExpiresInMs     *int64      `json:"expiresInMs,omitempty"`
	CancelRequested bool        `json:"cancelRequested,omitempty"`
}

// holderAPI renews and releases all leases of one holder, which is the name under which a host has its leases.
type holderAPI struct {
	leases interface {
		renewer
		HolderRuns(holder event.HolderID) ([]command.LeaseView, error)
	}
	replica  *replica.State
	log      replica.Log
	minLease time.Duration
}

// Routes registers the handlers of this resource.
func (api *holderAPI) Routes(route request.Router) {
	route(http.MethodPut, "/v1/leases", access.Some(event.MayWrite), api.renewLeases)
	route(http.MethodDelete, "/v1/leases", access.Some(event.MayWrite), api.releaseLeases)
}

// renewLeases is PUT /v1/leases. A host renews all its runs in one request. If it has lost one of them, the
// others are still renewed.
func (api *holderAPI) renewLeases(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	o.Required("holder") // only checked: the epoch identifies each lease
	leaseMs := int64(0)  // 0 keeps the time of each lease
	if n := o.Number("leaseMs", api.minLease.Milliseconds(), request.MaxLeaseMs); n != nil {
		leaseMs = *n
	}
	renewals := renewalsOf(o, "runs", leaseMs)
	if o.Err != nil {
		return o.Err
	}
	body := struct {
		Runs []renewedRun `json:"runs"`
	}{make([]renewedRun, len(renewals))}
	allowed, positions, err := api.allowed(c.Request.Context(), renewals)
	if err != nil {
		return err
	}
	for i := range renewals { // runs that the caller may not write look like unknown runs
		body.Runs[i] = renewedRun{RunID: renewals[i].Run, Code: event.CodeRunNotFound}
	}
	if len(allowed) > 0 {
		results, err := api.leases.Renew(c.Request.Context(), allowed)
		if err != nil {
			return err
		}
		for i, r := range results {
			a := renewedRun{RunID: allowed[i].Run, OK: r.Refusal == nil, CancelRequested: r.CancelRequested}
			if r.Refusal != nil {
				a.Code = r.Refusal.Code()
			} else {
				a.ExpiresInMs = &r.ExpiresInMs
			}
			body.Runs[positions[i]] = a
		}
	}
	return response.Value(c, http.StatusOK, body)
}

// allowed returns the renewals of runs that the caller may write, and their positions in the list.
func (api *holderAPI) allowed(ctx context.Context, renewals []raftlog.Renewal) (allowed []raftlog.Renewal, positions []int, err error) {
	who := access.Of(ctx)
	for i, r := range renewals {
		switch err := who.Renewal(ctx, &r); {
		case err == nil:
			allowed, positions = append(allowed, r), append(positions, i)
		case !access.Hidden(err):
			return nil, nil, err
		}
	}
	return allowed, positions, nil
}

// renewalsOf reads a list of runs and their epochs.
func renewalsOf(o *request.Object, name string, leaseMs int64) []raftlog.Renewal {
	list, ok := o.Get(name)
	if !ok || !list.IsArray() {
		o.Fail(name, "must be an array of {runId, epoch}")
		return nil
	}
	var renewals []raftlog.Renewal
	list.ForEach(func(_, v gjson.Result) bool {
		run := v.Get("runId")
		epoch, whole := request.ParseNumber(v.Get("epoch").Raw)
		if run.Type != gjson.String || !whole || event.CheckID("runId", run.Str) != nil || event.HalfSurrogate(run.Raw) {
			o.Fail(name, "must hold objects with a runId and an epoch; element "+strconv.Itoa(len(renewals))+" is none")
			return false
		}
		renewals = append(renewals, raftlog.Renewal{Run: event.RunID(run.Str), Epoch: event.Epoch(epoch), LeaseMs: leaseMs})
		return true
	})
	return renewals
}

// releaseLeases is DELETE /v1/leases. A host that is about to stop releases all its runs in one request. The
// response does not include runs that another host has acquired meanwhile.
func (api *holderAPI) releaseLeases(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	holder := event.HolderID(o.Required("holder"))
	// takeoverMs is how long the released runs may be without a host before the cluster ends them.
	takeoverMs := o.Number("takeoverMs", 0, request.MaxTakeoverMs)
	if o.Err != nil {
		return o.Err
	}
	ctx := c.Request.Context()
	if err := api.replica.Freshen(ctx); err != nil {
		return err
	}
	runs, err := api.leases.HolderRuns(holder)
	if err != nil {
		return err
	}
	if runs, err = access.Of(ctx).Writable(ctx, runs); err != nil {
		return err
	}
	released, err := api.release(ctx, runs, takeoverMs)
	if err != nil {
		return err
	}
	body := struct {
		Runs []*event.Run `json:"runs"`
	}{[]*event.Run{}}
	index := uint64(0)
	for _, res := range released {
		if res.Run != nil {
			res.Run.Open = nil // a list omits the messages and calls that each run has left open
			body.Runs = append(body.Runs, res.Run)
		}
		index = max(index, res.Index)
	}
	replica.SetToken(c, index) // with the token, the client can read the last of these writes on any node
	return response.Value(c, http.StatusOK, body)
}

// release releases leases at the epochs that were read. A result without a run means that the release was
// rejected.
func (api *holderAPI) release(ctx context.Context, runs []command.LeaseView, takeoverMs *int64) ([]command.Result, error) {
	results := make([]command.Result, len(runs))
	var group errgroup.Group
	group.SetLimit(releasesAtOnce)
	for i, v := range runs {
		group.Go(func() error {
			res, err := api.log.Propose(ctx, command.ReleaseLease{Run: v.Run, Epoch: v.Epoch, TakeoverMs: takeoverMs})
			if err != nil {
				return err
			}
			if res.Refusal != nil && !errors.Is(res.Refusal, event.ErrFenced) && !errors.Is(res.Refusal, event.ErrRunDeleted) {
				return res.Refusal
			}
			results[i] = res
			return nil
		})
	}
	return results, group.Wait()
}
